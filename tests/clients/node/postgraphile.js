// PostGraphile reads a schema and serves it. This program prints its answer to each GraphQL operation, by name.
const { graphql } = require('graphql')
const { Pool } = require('pg')
const { createPostGraphileSchema, withPostGraphileContext } = require('postgraphile')

const [host, port] = process.argv.slice(2)

const TABLES = `
  CREATE TYPE mood AS ENUM ('sad', 'happy');
  CREATE TABLE authors (
    id serial PRIMARY KEY, name varchar(50) NOT NULL UNIQUE, mood mood DEFAULT 'happy', tags text[], settings jsonb,
    fee numeric(10, 2), born date, seen timestamptz, token uuid, active boolean, rest interval);
  CREATE TABLE books (id bigint PRIMARY KEY, author_id integer NOT NULL REFERENCES authors, title text, pages integer);
  CREATE INDEX ON books (author_id);
  CREATE VIEW long_books AS SELECT title FROM books WHERE pages > 100;
  COMMENT ON TABLE books IS 'Printed works.'`

const AUTHOR = 'id name mood tags settings fee born seen token active rest { days hours }'
const encoded = (value) => Buffer.from(JSON.stringify(value)).toString('base64')
const book = (id, title, pages) =>
  `${title}: createBook(input: {book: {id: "${id}", authorId: 1, title: "${title}", pages: ${pages}}})`

const OPERATIONS = {
  comment: '{ __type(name: "Book") { description } }',
  empty: '{ allAuthors { totalCount nodes { id } } }',
  create: `mutation { createAuthor(input: {author: {
    name: "Ada \\"A, (L)\\" \\\\", tags: ["x", "y, z"], settings: {a: [1, "b"]}, fee: "1.50", born: "1815-12-10",
    seen: "2026-01-02T03:04:05+01:00", token: "00000000-0000-4000-8000-000000000001", active: true,
    rest: {days: 1, hours: 2}}}) { author { ${AUTHOR} } } }`,
  defaults: `mutation { createAuthor(input: {author: {name: "", mood: SAD}}) { author { ${AUTHOR} } } }`,
  related: `mutation {
    ${book(1, 'first', 50)} { authorByAuthorId { id } }
    ${book(2, 'second', 200)} { bookEdge { node { id } } }
    ${book(3, 'third', 70)} { clientMutationId } }`,
  duplicate: `mutation { ${book(1, 'again', 1)} { book { id } } }`,
  nested: `{ allAuthors { nodes { id booksByAuthorId(orderBy: PAGES_DESC) {
    totalCount nodes { title authorByAuthorId { id } } } } } }`,
  page: `{ allBooks(first: 1, after: "${encoded(['primary_key_asc', [1]])}") {
    edges { cursor node { title } } pageInfo { hasNextPage hasPreviousPage } } }`,
  last: '{ allBooks(last: 2) { nodes { title } pageInfo { hasPreviousPage } } }',
  condition: '{ allAuthors(condition: {mood: SAD, born: null}) { nodes { id } } }',
  node: `{ node(nodeId: "${encoded(['books', 2])}") { nodeId ... on Book { title } } }`,
  view: '{ allLongBooks { edges { cursor node { title } } } }',
  update: 'mutation { updateAuthorByName(input: {name: "", authorPatch: {name: "Bo"}}) { author { id name } } }',
  delete: 'mutation { deleteBookById(input: {id: "3"}) { book { title } query { allBooks { totalCount } } } }',
}

async function main() {
  const pgPool = new Pool({ host, port: Number(port), user: 'ada', database: 'duckraft' })
  await pgPool.query(TABLES)
  const schema = await createPostGraphileSchema(pgPool, 'public', { dynamicJson: true })
  const found = {}
  for (const [name, source] of Object.entries(OPERATIONS)) {
    const { data, errors } = await withPostGraphileContext({ pgPool, pgSettings: { timezone: 'UTC' } }, (context) =>
      graphql(schema, source, null, context),
    )
    found[name] = errors ? [errors[0].originalError?.code, errors[0].message] : Object.values(data)
  }
  await pgPool.end()
  console.log(JSON.stringify(found))
}

main()
