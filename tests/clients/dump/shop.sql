-- An application's schema and data, for PostgreSQL. The test dumps it with pg_dump and loads the dump into duckraft.
CREATE EXTENSION citext;
CREATE EXTENSION hstore;
CREATE EXTENSION pg_trgm;
CREATE SCHEMA audit;
CREATE TYPE priority AS ENUM ('low', 'normal', 'urgent');
CREATE TYPE address AS (street text, zip integer);
CREATE DOMAIN email AS varchar(80) NOT NULL CHECK (VALUE ~ '@');
CREATE DOMAIN amount AS numeric DEFAULT 0 CONSTRAINT not_negative CHECK (VALUE >= 0);
CREATE DOMAIN network AS cidr;
COMMENT ON DOMAIN email IS 'An address';

CREATE TABLE customers (
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    email email UNIQUE,
    nick citext,
    country char(3) DEFAULT 'DE' COLLATE "C",
    last_ip inet DEFAULT '127.0.0.1',
    allowed inet[],
    office network,
    device macaddr,
    home address,
    place point,
    options hstore,
    profile jsonb NOT NULL DEFAULT '{}' CHECK (jsonb_typeof(profile) = 'object'),
    created timestamptz DEFAULT now()
);
CREATE TABLE products (
    id serial PRIMARY KEY,
    name text NOT NULL CONSTRAINT has_name CHECK (name <> ''),
    price money,
    rate numeric,
    tags text[] DEFAULT '{}',
    sheet xml,
    on_sale daterange,
    search tsvector,
    words tsvector GENERATED ALWAYS AS (to_tsvector('english', name)) STORED,
    picture bytea
) WITH (fillfactor = 90);
CREATE TABLE orders (
    id bigserial PRIMARY KEY,
    customer_id bigint NOT NULL REFERENCES customers ON DELETE CASCADE,
    product_id integer REFERENCES products,
    priority priority NOT NULL DEFAULT 'normal' CHECK (priority > 'low' OR product_id IS NOT NULL),
    total amount,
    state varchar(10) DEFAULT 'new' CHECK (state IN ('new', 'paid')),
    wait interval,
    token uuid DEFAULT gen_random_uuid(),
    tenant text DEFAULT current_setting('app.tenant', true)
);
CREATE TABLE audit.log (at timestamp(3), who inet, what text);

CREATE INDEX products_search ON products USING gin (search);
CREATE INDEX products_name ON products USING gin (name gin_trgm_ops);
CREATE INDEX products_tags ON products USING gin (tags);
CREATE INDEX products_on_sale ON products USING gist (on_sale);
CREATE INDEX customers_profile ON customers USING gin (profile jsonb_path_ops);
CREATE INDEX customers_plan ON customers ((profile ->> 'plan'));
CREATE INDEX customers_created ON customers USING brin (created);
CREATE UNIQUE INDEX customers_nick ON customers (lower(nick::text)) INCLUDE (email);
CREATE INDEX orders_token ON orders USING hash (token);
CREATE INDEX orders_open ON orders (customer_id, id DESC) WITH (fillfactor = 80) WHERE state = 'new';
COMMENT ON INDEX orders_open IS 'Open orders';
COMMENT ON CONSTRAINT has_name ON products IS 'Never empty';

CREATE VIEW customer_totals AS
    SELECT c.id, c.email, count(o.id) AS orders FROM customers c LEFT JOIN orders o ON o.customer_id = c.id GROUP BY c.id;
CREATE VIEW pressing AS SELECT id, priority FROM orders WHERE priority >= 'normal';
CREATE VIEW plans AS SELECT profile ->> 'plan' AS plan, count(*) AS customers FROM customers GROUP BY 1;

INSERT INTO customers (email, nick, last_ip, allowed, office, device, home, place, options, profile)
SELECT 'user' || i || '@example.org', 'Nick' || i, ('10.0.0.' || i)::inet, '{::1,10.0.0.0/8}', '192.168.0.0/16',
    '08:00:2b:01:02:03', ROW('Main "St", 1', i)::address, point(i, 2), 'a=>1', jsonb_build_object('plan', 'p' || i % 3)
FROM generate_series(1, 50) AS i;
INSERT INTO products (name, price, rate, tags, sheet, on_sale, search, picture)
SELECT 'item ' || i, i * 1.5, 1 / (i + 2.0), ARRAY['a b', 't' || i], '<a href="x">b</a>', '[2026-01-01,2026-02-01)',
    to_tsvector('english', 'fine item ' || i), '\x00ff'
FROM generate_series(1, 30) AS i;
INSERT INTO orders (customer_id, product_id, priority, total, wait)
SELECT 1 + i % 50, 1 + i % 30, (enum_range(NULL::priority))[1 + i % 3], i / 7.0, i * interval '1 hour'
FROM generate_series(1, 400) AS i;
INSERT INTO audit.log SELECT '2026-03-01', '::1', E'line\n\t' || i FROM generate_series(1, 5) AS i;
