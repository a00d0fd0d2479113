-- What tables.sql is made with.

CREATE MACRO sized(rows) AS greatest(1, round(rows * getvariable('scale')))::BIGINT;

CREATE MACRO pick(n, salt, "of") AS (hash(n * 1000 + salt) % "of"::UBIGINT + 1)::INTEGER;

-- A key of which one in 25 is not known.
CREATE MACRO mostly(n, salt, "of") AS CASE WHEN pick(n, salt + 50, 25) > 1 THEN pick(n, salt, "of") END;

CREATE MACRO money(amount) AS amount::DECIMAL(7, 2);

-- Twelve lines to an order, from 2020 to 2024. outlets: how many shops, call centres or sites the channel has.
CREATE MACRO sales(lines, salt, outlets) AS TABLE
SELECT (range // 12)::INTEGER AS sale_order, (10957 + sale_order::BIGINT * 12 * 1826 // lines)::INTEGER AS sale_day_id,
    mostly(sale_order::BIGINT, salt + 1, 86400) AS sale_clock_id, sale_day_id + pick(range, salt + 2, 120) AS sale_sent_day_id,
    pick(range, salt + 3, sized(18000)) AS sale_product_id,
    mostly(sale_order::BIGINT, salt + 4, sized(100000)) AS sale_customer_id,
    mostly(sale_order::BIGINT, salt + 5, sized(1000000)) AS sale_profile_id,
    mostly(sale_order::BIGINT, salt + 6, 7200) AS sale_household_id,
    mostly(sale_order::BIGINT, salt + 7, sized(50000)) AS sale_address_id,
    mostly(sale_order::BIGINT, salt + 8, outlets) AS sale_outlet_id, mostly(range, salt + 9, 300) AS sale_campaign_id,
    pick(range, salt + 10, 5) AS sale_depot_id, pick(range, salt + 11, 20) AS sale_carrier_id,
    pick(range, salt + 12, 100) AS sale_units, money(pick(range, salt + 13, 10000) / 100) AS sale_unit_cost,
    money(sale_unit_cost * (1 + pick(range, salt + 14, 100) / 100)) AS sale_list_price,
    money(sale_list_price * pick(range, salt + 15, 100) / 100) AS sale_unit_price,
    money((sale_list_price - sale_unit_price) * sale_units) AS sale_discount, money(sale_unit_price * sale_units) AS sale_paid,
    money(sale_paid * 0.07) AS sale_tax, money(sale_paid - sale_unit_cost * sale_units) AS sale_profit
FROM range(lines);

-- Of one line in ten.
CREATE MACRO refunds(sold) AS TABLE
SELECT sale_order AS refund_order, sale_product_id AS refund_product_id,
    sale_day_id + pick(sale_product_id + sale_order::BIGINT, 1, 150) AS refund_day_id, sale_customer_id AS refund_customer_id,
    sale_address_id AS refund_address_id, sale_outlet_id AS refund_outlet_id,
    pick(sale_product_id + sale_order::BIGINT, 2, 35) AS refund_complaint_id, sale_units // 2 + 1 AS refund_units,
    money(sale_paid / 2) AS refund_amount, money(sale_tax + 5) AS refund_loss
FROM query_table(sold) WHERE pick(sale_order::BIGINT * 20011 + sale_product_id, 3, 10) = 1;
