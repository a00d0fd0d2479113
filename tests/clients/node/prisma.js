// Runs the SQL of two Prisma migrations, generates Prisma Client, and checks its results through adapter-pg.
const assert = require('node:assert/strict')
const { execFileSync } = require('node:child_process')
const { copyFileSync, mkdtempSync, readFileSync, rmSync } = require('node:fs')
const { join } = require('node:path')
const { PrismaPg } = require('@prisma/adapter-pg')
const { Client } = require('pg')

const [host, port] = process.argv.slice(2)
const connection = { host, port, user: 'ada', database: 'duckraft', options: '-c dialect=postgresql' }

function generate(directory) {
  const schema = join(directory, 'schema.prisma')
  copyFileSync(join(__dirname, 'prisma', 'schema.prisma'), schema)
  // Generating needs no schema engine. Naming any program as one keeps Prisma from downloading it.
  const env = { ...process.env, CHECKPOINT_DISABLE: '1', PRISMA_SCHEMA_ENGINE_BINARY: process.execPath }
  execFileSync(process.execPath, [require.resolve('prisma/build/index.js'), 'generate', `--schema=${schema}`], { env })
  return require(join(directory, 'client'))
}

async function migrate() {
  const client = new Client(connection)
  await client.connect()
  const run = (name) => client.query(readFileSync(join(__dirname, 'prisma', name), 'utf8'))
  await run('1-create.sql')
  await client.query(`INSERT INTO "User" ("email", "role", "roles") VALUES
    ('gone@x', 'GUEST', '{GUEST}'), ('old@x', 'ADMIN', '{MEMBER,ADMIN}')`)
  await client.query(`DELETE FROM "User" WHERE "role" = 'GUEST'`)
  await run('2-change.sql')
  await client.end()
}

const cover = new Uint8Array([0, 255, 65, 92])
const published = new Date('2024-02-29T12:34:56.789Z')

const checks = {
  async migrated({ user }) {
    const select = { email: true, role: true, roles: true, visits: true }
    assert.deepEqual(await user.findMany({ select }), [
      { email: 'old@x', role: 'ADMIN', roles: ['MEMBER', 'ADMIN'], visits: 0 },
    ])
  },

  async create({ user, tag }) {
    const post = { title: 'one', cover, views: 2n ** 40n, rating: 0.1, price: '1.25', keywords: ['a b', 'c'], published }
    const posts = { create: [{ ...post, tags: { create: { tag: 'db' } } }, { title: 'two' }] }
    const data = { email: 'ada@a-rather-long-name.org', role: 'EDITOR', roles: ['ADMIN'], settings: { a: [1] }, posts }
    const ada = await user.create({ data })
    assert.deepEqual([ada.id, ada.role, ada.roles, ada.settings], [3, 'EDITOR', ['ADMIN'], { a: [1] }])
    const tags = [{ tag: 'db' }, { tag: 'sql' }, { tag: 'raft' }]
    assert.deepEqual(await tag.createMany({ data: tags, skipDuplicates: true }), { count: 2 })
    const made = await user.createManyAndReturn({ data: [{ email: 'bo@x' }, { email: 'cy@x', role: 'ADMIN' }] })
    assert.deepEqual(made.map((one) => one.role), ['MEMBER', 'ADMIN'])
  },

  async relations({ user }) {
    const include = { posts: { orderBy: { title: 'asc' }, take: 5, include: { tags: true, author: true } }, _count: true }
    const load = (relationLoadStrategy) => user.findMany({ relationLoadStrategy, include, orderBy: { id: 'asc' } })
    const joined = await load('join')
    assert.deepEqual(joined, await load('query'))
    const [one, two] = joined[1].posts
    assert.deepEqual([one.cover, one.published, one.views, one.rating], [cover, published, 2n ** 40n, 0.1])
    assert.deepEqual([String(one.price), one.keywords, one.tags[0].tag], ['1.25', ['a b', 'c'], 'db'])
    assert.deepEqual([two.cover, two.tags, joined[1]._count], [null, [], { posts: 2 }])
  },

  async filters({ user, post }) {
    const ids = async (where, more) => (await user.findMany({ where, orderBy: { id: 'asc' }, ...more })).map((one) => one.id)
    assert.deepEqual(await ids({ role: { in: ['ADMIN', 'EDITOR'] } }), [2, 3, 5])
    assert.deepEqual(await ids({ roles: { has: 'MEMBER' } }), [2])
    assert.deepEqual(await ids({ roles: { hasSome: ['ADMIN', 'EDITOR'] } }), [2, 3])
    assert.deepEqual(await ids({ email: { startsWith: 'ADA', mode: 'insensitive' } }), [3])
    assert.deepEqual(await ids({ posts: { some: { tags: { some: { tag: 'db' } } } } }), [3])
    assert.deepEqual(await ids({ posts: { none: {} } }, { cursor: { id: 4 }, take: 1 }), [4])
    assert.deepEqual(await ids({ settings: { equals: { a: [1] } } }), [3])
    assert.deepEqual(await ids({ settings: { path: ['a', '0'], gte: 1 } }), [3])
    assert.deepEqual(await ids({}, { orderBy: [{ role: 'desc' }, { id: 'asc' }] }), [3, 2, 5, 4])
    assert.deepEqual(await ids({}, { orderBy: { posts: { _count: 'desc' } }, take: 1 }), [3])
    assert.equal(await post.count({ where: { cover, keywords: { isEmpty: false }, published: { lte: published } } }), 1)
  },

  async update({ user, post }) {
    const data = { visits: { increment: 2 }, balance: { increment: '1.50' }, role: 'ADMIN', roles: { push: 'EDITOR' } }
    const bo = await user.update({ where: { email: 'bo@x' }, data })
    assert.deepEqual([bo.visits, String(bo.balance), bo.role, bo.roles], [2, '1.5', 'ADMIN', ['EDITOR']])
    assert.deepEqual(await user.updateMany({ where: { role: 'ADMIN' }, data: { name: 'admin' } }), { count: 3 })
    const tags = { set: [{ tag: 'sql' }], connectOrCreate: { where: { tag: 'new' }, create: { tag: 'new' } } }
    const where = { authorId_title: { authorId: 3, title: 'one' } }
    const one = await post.update({ where, data: { tags }, include: { tags: { orderBy: { tag: 'asc' } } } })
    assert.deepEqual(one.tags.map((each) => each.tag), ['new', 'sql'])
  },

  async upsert({ user, tag }) {
    const visit = { where: { email: 'di@x' }, create: { email: 'di@x' }, update: { visits: { increment: 1 } } }
    assert.deepEqual([(await user.upsert(visit)).visits, (await user.upsert(visit)).visits], [0, 1])
    const renamed = await tag.upsert({ where: { tag: 'raft' }, create: { tag: 'raft' }, update: { tag: 'log' } })
    assert.equal(renamed.tag, 'log')
  },

  async aggregates({ user }) {
    const groups = await user.groupBy({ by: 'role', _count: true, _sum: { visits: true }, orderBy: { role: 'asc' } })
    assert.deepEqual(
      groups.map((one) => [one.role, one._count, one._sum.visits]),
      [['MEMBER', 1, 1], ['ADMIN', 3, 2], ['EDITOR', 1, 0]],
    )
    const all = await user.aggregate({ _avg: { visits: true }, _max: { role: true, balance: true } })
    assert.deepEqual([all._avg.visits, all._max.role, String(all._max.balance)], [0.6, 'EDITOR', '1.5'])
  },

  async errors({ user, post }) {
    await assert.rejects(user.create({ data: { email: 'bo@x' } }), { code: 'P2002', message: /failed on the .*email/ })
    await assert.rejects(user.create({ data: { id: 2, email: 'e@x' } }), { code: 'P2002', message: /failed on the .*(id|pkey)/ })
    await assert.rejects(post.create({ data: { title: 'one', authorId: 3 } }), { code: 'P2002', message: /failed on the .*title/ })
    await assert.rejects(post.create({ data: { title: 'x', authorId: 99 } }), { code: 'P2003' })
    await assert.rejects(user.create({ data: { email: 'x'.repeat(41) } }), { code: 'P2000' })
    await assert.rejects(user.delete({ where: { id: 99 } }), { code: 'P2025' })
  },

  async transactions(prisma) {
    const failing = prisma.$transaction(async ({ user }) => {
      await user.deleteMany()
      assert.equal(await user.count(), 0)
      throw new RangeError()
    })
    await assert.rejects(failing, RangeError)
    const batch = [prisma.user.delete({ where: { id: 3 } }), prisma.post.count(), prisma.user.count()]
    const [ada, ...counts] = await prisma.$transaction(batch, { isolationLevel: 'Serializable' })
    assert.deepEqual([ada.role, counts], ['EDITOR', [0, 4]])
    assert.deepEqual(await prisma.$queryRaw`SELECT "role", "visits" FROM "User" WHERE "email" = ${'bo@x'}`, [
      { role: 'ADMIN', visits: 2 },
    ])
  },
}

async function main() {
  const directory = mkdtempSync(join(__dirname, 'node_modules', '.generated-'))
  try {
    const { PrismaClient } = generate(directory)
    await migrate()
    const transactionOptions = { maxWait: 60_000, timeout: 60_000 }
    const prisma = new PrismaClient({ adapter: new PrismaPg(connection), transactionOptions })
    for (const [name, check] of Object.entries(checks)) {
      await check(prisma)
      console.log(name)
    }
    await prisma.$disconnect()
  } finally {
    rmSync(directory, { recursive: true })
  }
}

main().catch((error) => {
  console.error(error)
  process.exit(1)
})
