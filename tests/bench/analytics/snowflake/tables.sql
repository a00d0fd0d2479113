-- A retailer with three channels: seven tables of facts, seventeen dimensions. `pick(n, salt, of)` is a number from 1
-- to `of` that depends on n and the salt alone; `sized(rows)` is so many rows at scale 1. Orders come in the order of time.

CREATE TABLE calendar AS
SELECT range::INTEGER AS day_id, DATE '1990-01-01' + day_id AS day_date, year(day_date)::INTEGER AS day_year,
    quarter(day_date)::INTEGER AS day_quarter, month(day_date)::INTEGER AS day_month,
    (day_year - 1990) * 12 + day_month AS day_month_number, day_id // 7 AS day_week_number,
    dayofweek(day_date)::INTEGER AS day_of_week, dayname(day_date) AS day_name
FROM range(36500);

CREATE TABLE clock AS
SELECT range::INTEGER + 1 AS clock_id, (range // 3600)::INTEGER AS clock_hour, (range // 60 % 60)::INTEGER AS clock_minute,
    CASE WHEN clock_hour BETWEEN 6 AND 8 THEN 'morning' WHEN clock_hour BETWEEN 17 AND 19 THEN 'evening' END AS clock_rush
FROM range(86400);

CREATE TABLE category AS
SELECT range::INTEGER AS category_id, 'category ' || range AS category_name, 'department ' || range % 10 AS category_department
FROM range(1, 101);

CREATE TABLE product AS
SELECT range::INTEGER AS product_id, 'P' || lpad((range // 2)::VARCHAR, 15, '0') AS product_code,
    repeat(md5(range::VARCHAR), pick(range, 1, 4)) AS product_text, pick(range, 2, 100) AS product_category_id,
    'department ' || product_category_id % 10 AS product_department, 'class ' || pick(range, 3, 16) AS product_class,
    pick(range, 4, 700) AS product_brand_id, 'brand ' || product_brand_id AS product_brand,
    pick(range, 5, 1000) AS product_maker, pick(range, 6, 100) AS product_buyer, 'colour ' || pick(range, 7, 90) AS product_colour,
    (pick(range, 8, 9999) / 100)::DECIMAL(7, 2) AS product_price
FROM range(1, sized(18000) + 1);

CREATE TABLE region AS
SELECT range::INTEGER AS region_id, 'state ' || range AS region_state, (range % 5 - 9)::INTEGER AS region_utc_offset
FROM range(1, 51);

CREATE TABLE address AS
SELECT range::INTEGER AS address_id, pick(range, 1, 50) AS address_region_id, 'state ' || address_region_id AS address_state,
    'county ' || pick(range, 2, 1800) AS address_county, 'city ' || pick(range, 3, 700) AS address_city,
    lpad(pick(range, 4, 4000)::VARCHAR, 5, '0') AS address_zip, 'street ' || pick(range, 5, 8000) AS address_street
FROM range(1, sized(50000) + 1);

CREATE TABLE profile AS
SELECT range::INTEGER AS profile_id, ['F', 'M'][range % 2 + 1] AS profile_gender,
    ['single', 'married', 'divorced', 'widowed', 'unknown'][range // 2 % 5 + 1] AS profile_status,
    'level ' || range // 10 % 7 AS profile_schooling, (range // 70 % 20 * 500)::INTEGER AS profile_spending,
    (range // 1400 % 7)::INTEGER AS profile_dependants
FROM range(1, sized(1000000) + 1);

CREATE TABLE income AS
SELECT range::INTEGER AS income_id, (range * 10000 - 10000)::INTEGER AS income_from, (range * 10000)::INTEGER AS income_to
FROM range(1, 21);

CREATE TABLE household AS
SELECT range::INTEGER AS household_id, (range % 20 + 1)::INTEGER AS household_income_id,
    (range // 20 % 10)::INTEGER AS household_children, (range // 200 % 6)::INTEGER AS household_cars,
    'band ' || range // 1200 AS household_budget
FROM range(1, 7201);

CREATE TABLE customer AS
SELECT range::INTEGER AS customer_id, 'C' || lpad(range::VARCHAR, 15, '0') AS customer_code,
    'given ' || pick(range, 1, 4000) AS customer_given_name, 'family ' || pick(range, 2, 5000) AS customer_family_name,
    pick(range, 3, sized(50000)) AS customer_address_id, pick(range, 4, sized(1000000)) AS customer_profile_id,
    pick(range, 5, 7200) AS customer_household_id, 1930 + pick(range, 6, 70) AS customer_born,
    'country ' || pick(range, 7, 200) AS customer_country, md5(range::VARCHAR) || '@example.org' AS customer_mail
FROM range(1, sized(100000) + 1);

CREATE TABLE shop AS
SELECT range::INTEGER AS shop_id, 'shop ' || range % 8 AS shop_name, 'city ' || range % 3 + 1 AS shop_city,
    (range % 2 + 1)::INTEGER AS shop_region_id, 200 + pick(range, 1, 100) AS shop_staff
FROM range(1, 13);

CREATE TABLE depot AS SELECT range::INTEGER AS depot_id, 'depot ' || range AS depot_name FROM range(1, 6);

CREATE TABLE site AS SELECT range::INTEGER AS site_id, 'site ' || range % 5 AS site_name FROM range(1, 31);

CREATE TABLE call_centre AS SELECT range::INTEGER AS centre_id, 'centre ' || range % 3 AS centre_name FROM range(1, 7);

CREATE TABLE carrier AS SELECT range::INTEGER AS carrier_id, 'speed ' || range % 6 AS carrier_speed FROM range(1, 21);

CREATE TABLE campaign AS
SELECT range::INTEGER AS campaign_id, range % 50 = 0 AS campaign_by_mail, range % 3 = 0 AS campaign_on_air FROM range(1, 301);

CREATE TABLE complaint AS SELECT range::INTEGER AS complaint_id, 'complaint ' || range AS complaint_text FROM range(1, 36);

CREATE TABLE shop_sales AS FROM sales(sized(2880000), 100, 12);

CREATE TABLE phone_sales AS FROM sales(sized(1440000), 200, 6);

CREATE TABLE web_sales AS FROM sales(sized(720000), 300, 30);

CREATE TABLE shop_refunds AS FROM refunds('shop_sales');

CREATE TABLE phone_refunds AS FROM refunds('phone_sales');

CREATE TABLE web_refunds AS FROM refunds('web_sales');

CREATE TABLE stock AS
SELECT (10957 + range // (5 * sized(4500)) * 7)::INTEGER AS stock_day_id,
    (range % sized(4500) * 4 + 1)::INTEGER AS stock_product_id, (range // sized(4500) % 5 + 1)::INTEGER AS stock_depot_id,
    CASE WHEN pick(range, 1, 20) > 1 THEN pick(range, 2, 1000) END AS stock_units
FROM range(260 * 5 * sized(4500));
