// A program whose tables Sequelize makes and keeps. It prints what it finds in them.
const { DataTypes, Op, Sequelize } = require('sequelize')

const [host, port] = process.argv.slice(2)

async function main() {
  const db = new Sequelize('duckraft', 'ada', '', {
    host,
    port: Number(port),
    dialect: 'postgres',
    logging: false,
  })
  const Member = db.define(
    'Member',
    {
      name: { type: DataTypes.STRING(50), allowNull: false },
      email: DataTypes.STRING,
      fee: DataTypes.DECIMAL(10, 2),
      active: { type: DataTypes.BOOLEAN, defaultValue: true },
      settings: DataTypes.JSONB,
      tags: DataTypes.ARRAY(DataTypes.TEXT),
      born: DataTypes.DATEONLY,
      mood: DataTypes.ENUM('sad', 'happy'),
    },
    { indexes: [{ unique: true, fields: ['email'] }] },
  )
  const Visit = db.define('Visit', { note: DataTypes.TEXT, left: DataTypes.DATE })
  Member.hasMany(Visit)
  Visit.belongsTo(Member)
  await db.sync()
  await db.sync({ alter: true })

  const ada = { name: 'Ada', email: 'a@b', fee: '12.50', settings: { a: [1] }, tags: ['x', 'y'], born: '1815-12-10' }
  await Member.create({ ...ada, mood: 'happy' })
  const ids = (await Member.bulkCreate([{ name: 'Bo' }, { name: 'Cy' }])).map((one) => one.id)
  await Visit.create({ note: 'first', left: new Date(0), MemberId: 1 })
  const found = await Member.findAll({
    where: { name: { [Op.iLike]: 'a%' }, 'settings.a': { [Op.ne]: null } },
    attributes: { exclude: ['createdAt', 'updatedAt'] },
    include: { model: Visit, attributes: ['note', 'left'] },
  })
  await Member.upsert({ id: 2, name: 'Bob' })
  const [, isNew] = await Member.findCreateFind({ where: { name: 'Di' } })
  const names = await db.transaction(async (transaction) => {
    await Member.destroy({ where: { name: 'Cy' }, transaction })
    return Member.findAll({ order: ['id'], transaction })
  })
  const columns = await db.getQueryInterface().describeTable('Members')
  const indexes = await db.getQueryInterface().showIndex('Members')
  for (const sql of ['DROP TABLE "Visits"', 'DROP TABLE "Members"', 'DROP TYPE "enum_Members_mood"']) await db.query(sql)
  await db.close()
  console.log(
    JSON.stringify({
      ids,
      found,
      isNew,
      names: names.map((one) => one.name),
      types: Object.fromEntries(Object.entries(columns).map(([name, one]) => [name, one.type])),
      moods: columns.mood.special,
      indexes: indexes.map((one) => [one.name, one.unique, one.fields.map((field) => field.attribute)]),
    }),
  )
}

main().catch((error) => {
  console.error(error)
  process.exit(1)
})
