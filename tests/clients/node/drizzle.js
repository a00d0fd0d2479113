// drizzle-kit makes tables, finds nothing to change in them, and reads them back; drizzle-orm writes and reads rows.
const { execFileSync } = require('node:child_process')
const { mkdtempSync, readFileSync, rmSync } = require('node:fs')
const { tmpdir } = require('node:os')
const { join } = require('node:path')
const { desc, eq, sql } = require('drizzle-orm')
const { drizzle } = require('drizzle-orm/node-postgres')
const { Pool } = require('pg')
const schema = require('./drizzle-schema')

const [host, port] = process.argv.slice(2)
const url = `postgres://ada@${host}:${port}/duckraft`

function kit(command, ...options) {
  const program = join(__dirname, 'node_modules', 'drizzle-kit', 'bin.cjs')
  const common = ['--dialect=postgresql', `--url=${url}`]
  return execFileSync(process.execPath, [program, command, ...common, ...options], { cwd: __dirname, encoding: 'utf8' })
}

async function rows() {
  const pool = new Pool({ connectionString: url })
  const db = drizzle(pool, { schema })
  const { author, book } = schema
  const made = await db
    .insert(author)
    .values([{ name: 'Ada', settings: { a: 1 }, tags: ['x', 'y'], balance: '1.50' }, { name: 'Bo' }])
    .returning({ id: author.id, settings: author.settings, tags: author.tags, mood: author.mood })
  await db.insert(book).values([{ authorId: 1, title: 'one', pages: 5 }, { authorId: 1, title: 'two' }])
  const nested = await db.query.author.findMany({
    columns: { name: true },
    with: { books: { columns: { title: true, pages: true }, orderBy: desc(book.id) } },
    orderBy: author.name,
  })
  const changed = await db
    .insert(author)
    .values({ id: 1, name: 'Ada L.' })
    .onConflictDoUpdate({ target: author.id, set: { name: sql`excluded.name` } })
    .returning({ name: author.name, balance: author.balance })
  const left = await db.transaction(async (transaction) => {
    await transaction.delete(author).where(eq(author.name, 'Bo'))
    return transaction.$count(author)
  })
  for (const sql of ['DROP TABLE book', 'DROP TABLE author', 'DROP TYPE mood']) await pool.query(sql)
  await pool.end()
  return { made, nested, changed, left }
}

async function main() {
  const out = mkdtempSync(join(tmpdir(), 'drizzle-'))
  try {
    kit('push', '--force', '--schema=./drizzle-schema.js')
    const again = kit('push', '--force', '--schema=./drizzle-schema.js')
    kit('pull', `--out=${out}`)
    const pulled = readFileSync(join(out, 'schema.ts'), 'utf8')
    console.log(JSON.stringify({ again, pulled, ...(await rows()) }))
  } finally {
    rmSync(out, { recursive: true })
  }
}

main().catch((error) => {
  console.error(error, error.stdout)
  process.exit(1)
})
