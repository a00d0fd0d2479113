-- Each query has its name on the line above it.

-- brands
SELECT day_year, product_brand_id, product_brand, sum(sale_paid) AS paid
FROM calendar, shop_sales, product
WHERE day_id = sale_day_id AND sale_product_id = product_id AND product_maker = 77 AND day_month = 11
GROUP BY day_year, product_brand_id, product_brand ORDER BY day_year, paid DESC, product_brand_id LIMIT 100;

-- one_month
SELECT product_department, sum(sale_paid) AS paid
FROM shop_sales JOIN calendar ON day_id = sale_day_id JOIN product ON product_id = sale_product_id
WHERE product_buyer = 9 AND day_year = 2022 AND day_month = 12
GROUP BY product_department ORDER BY paid DESC, product_department;

-- by_profile
SELECT product_code, avg(sale_units) AS units, avg(sale_list_price) AS listed, avg(sale_unit_price) AS price
FROM shop_sales, profile, calendar, product, campaign
WHERE sale_day_id = day_id AND sale_product_id = product_id AND sale_profile_id = profile_id AND sale_campaign_id = campaign_id
    AND profile_gender = 'F' AND profile_status = 'single' AND profile_schooling = 'level 3'
    AND (NOT campaign_by_mail OR NOT campaign_on_air) AND day_year = 2021
GROUP BY product_code ORDER BY product_code LIMIT 100;

-- either_or
SELECT sum(sale_units) AS units, avg(sale_paid) AS paid
FROM shop_sales, shop, profile, address, calendar
WHERE shop_id = sale_outlet_id AND sale_day_id = day_id AND day_year = 2023
    AND ((profile_id = sale_profile_id AND profile_status = 'married' AND profile_schooling = 'level 1' AND sale_unit_price < 50)
        OR (profile_id = sale_profile_id AND profile_status = 'single' AND profile_schooling = 'level 5' AND sale_unit_price >= 50))
    AND ((sale_address_id = address_id AND address_state IN ('state 1', 'state 7', 'state 9') AND sale_profit < 0)
        OR (sale_address_id = address_id AND address_state IN ('state 2', 'state 30') AND sale_profit BETWEEN 0 AND 3000));

-- outriggers
SELECT region_state, category_name, count(*) AS lines, sum(sale_profit) AS profit
FROM web_sales JOIN customer ON customer_id = sale_customer_id JOIN address ON address_id = customer_address_id
    JOIN region ON region_id = address_region_id JOIN household ON household_id = customer_household_id
    JOIN income ON income_id = household_income_id JOIN product ON product_id = sale_product_id
    JOIN category ON category_id = product_category_id
WHERE income_from >= 150000 AND region_utc_offset = -6 AND category_department = 'department 4'
GROUP BY ALL ORDER BY profit DESC, region_state, category_name LIMIT 100;

-- weekdays
SELECT shop_name, sum(CASE WHEN day_name = 'Saturday' THEN sale_unit_price END) AS saturdays,
    sum(CASE WHEN day_name = 'Sunday' THEN sale_unit_price END) AS sundays,
    sum(CASE WHEN day_of_week BETWEEN 1 AND 5 THEN sale_unit_price END) AS others
FROM calendar, shop_sales, shop WHERE day_id = sale_day_id AND shop_id = sale_outlet_id AND day_year = 2022
GROUP BY shop_name ORDER BY shop_name;

-- delays
SELECT depot_name, carrier_speed, centre_name, count(*) FILTER (sale_sent_day_id - sale_day_id <= 30) AS soon,
    count(*) FILTER (sale_sent_day_id - sale_day_id > 90) AS late
FROM phone_sales, depot, carrier, call_centre, calendar
WHERE day_month_number BETWEEN 385 AND 396 AND sale_sent_day_id = day_id AND sale_depot_id = depot_id
    AND sale_carrier_id = carrier_id AND sale_outlet_id = centre_id
GROUP BY depot_name, carrier_speed, centre_name ORDER BY depot_name, carrier_speed, centre_name;

-- price_bands
SELECT CASE WHEN (SELECT count(*) FROM shop_sales WHERE sale_units <= 25) > 1000
        THEN (SELECT avg(sale_discount) FROM shop_sales WHERE sale_units <= 25)
        ELSE (SELECT avg(sale_paid) FROM shop_sales WHERE sale_units <= 25) END AS few,
    CASE WHEN (SELECT count(*) FROM shop_sales WHERE sale_units BETWEEN 26 AND 60) > 5000000
        THEN (SELECT avg(sale_discount) FROM shop_sales WHERE sale_units BETWEEN 26 AND 60)
        ELSE (SELECT avg(sale_paid) FROM shop_sales WHERE sale_units BETWEEN 26 AND 60) END AS some_more,
    CASE WHEN (SELECT count(*) FROM shop_sales WHERE sale_units > 60) > 1000
        THEN (SELECT avg(sale_discount) FROM shop_sales WHERE sale_units > 60)
        ELSE (SELECT avg(sale_paid) FROM shop_sales WHERE sale_units > 60) END AS many
FROM complaint WHERE complaint_id = 1;

-- hours
SELECT * FROM
    (SELECT count(*) AS at_nine FROM shop_sales, household, clock, shop
    WHERE sale_clock_id = clock_id AND sale_household_id = household_id AND sale_outlet_id = shop_id AND clock_hour = 9
        AND (household_children = 2 OR household_cars = 4) AND shop_name = 'shop 3') a,
    (SELECT count(*) AS at_ten FROM shop_sales, household, clock, shop
    WHERE sale_clock_id = clock_id AND sale_household_id = household_id AND sale_outlet_id = shop_id AND clock_hour = 10
        AND (household_children = 2 OR household_cars = 4) AND shop_name = 'shop 3') b,
    (SELECT count(*) AS at_eleven FROM shop_sales, household, clock, shop
    WHERE sale_clock_id = clock_id AND sale_household_id = household_id AND sale_outlet_id = shop_id AND clock_hour = 11
        AND (household_children = 2 OR household_cars = 4) AND shop_name = 'shop 3') c,
    (SELECT count(*) AS at_noon FROM shop_sales, household, clock, shop
    WHERE sale_clock_id = clock_id AND sale_household_id = household_id AND sale_outlet_id = shop_id AND clock_hour = 12
        AND (household_children = 2 OR household_cars = 4) AND shop_name = 'shop 3') d;

-- distinct_prices
SELECT * FROM
    (SELECT avg(sale_list_price) AS low, count(DISTINCT sale_list_price) AS lows FROM shop_sales
    WHERE sale_units <= 5 AND (sale_list_price BETWEEN 10 AND 20 OR sale_unit_cost BETWEEN 50 AND 70)) a,
    (SELECT avg(sale_list_price) AS middle, count(DISTINCT sale_list_price) AS middles FROM shop_sales
    WHERE sale_units BETWEEN 6 AND 10 AND (sale_list_price BETWEEN 90 AND 100 OR sale_unit_cost BETWEEN 30 AND 50)) b,
    (SELECT avg(sale_list_price) AS high, count(DISTINCT sale_list_price) AS highs FROM shop_sales
    WHERE sale_units BETWEEN 11 AND 15 AND (sale_list_price BETWEEN 140 AND 150 OR sale_unit_cost BETWEEN 5 AND 25)) c;

-- big_baskets
SELECT customer_family_name, customer_given_name, sale_order, lines
FROM (SELECT sale_order, sale_customer_id, count(*) AS lines FROM shop_sales, calendar, shop, household
    WHERE sale_day_id = day_id AND sale_outlet_id = shop_id AND sale_household_id = household_id AND day_of_week IN (0, 6)
        AND household_budget IN ('band 1', 'band 4') AND household_cars > 0 AND day_year IN (2021, 2022, 2023)
        AND shop_city = 'city 2' AND sale_units > 30
    GROUP BY sale_order, sale_customer_id) baskets, customer
WHERE sale_customer_id = customer_id AND lines >= 11 ORDER BY sale_order;

-- away_from_home
SELECT customer_family_name, home.address_city, bought_in, sale_order, paid
FROM (SELECT sale_order, sale_customer_id, address_city AS bought_in, sum(sale_paid) AS paid
    FROM shop_sales, calendar, shop, household, address
    WHERE sale_day_id = day_id AND sale_outlet_id = shop_id AND sale_household_id = household_id AND sale_address_id = address_id
        AND (household_children = 4 OR household_cars = 3) AND day_of_week = 1 AND day_year > 2021 AND shop_staff > 220
    GROUP BY sale_order, sale_customer_id, address_city) visits, customer, address home
WHERE sale_customer_id = customer_id AND customer_address_id = home.address_id AND home.address_city <> bought_in
ORDER BY customer_family_name, sale_order LIMIT 100;

-- many_refunds
WITH refunded AS (
    SELECT refund_customer_id AS who, refund_outlet_id AS place, sum(refund_amount) AS amount FROM shop_refunds, calendar
    WHERE refund_day_id = day_id AND day_year = 2022 GROUP BY refund_customer_id, refund_outlet_id)
SELECT customer_code FROM refunded one, shop, customer
WHERE one.amount > (SELECT avg(amount) * 1.2 FROM refunded other WHERE one.place = other.place)
    AND shop_id = one.place AND shop_region_id = 1 AND one.who = customer_id
ORDER BY customer_code LIMIT 100;

-- week_on_week
WITH weeks AS (
    SELECT day_week_number AS week, sale_outlet_id AS place, sum(CASE WHEN day_name = 'Monday' THEN sale_unit_price END) AS mondays,
        sum(CASE WHEN day_name = 'Friday' THEN sale_unit_price END) AS fridays
    FROM shop_sales, calendar WHERE day_id = sale_day_id GROUP BY day_week_number, sale_outlet_id)
SELECT shop_name, a.place, a.week, a.mondays / b.mondays AS mondays, a.fridays / b.fridays AS fridays
FROM weeks a, weeks b, shop
WHERE a.place = b.place AND a.week = b.week - 52 AND shop_id = a.place
    AND a.week IN (SELECT day_week_number FROM calendar WHERE day_year = 2021)
ORDER BY shop_name, a.place, a.week LIMIT 100;

-- two_channels_weekly
WITH sold AS (SELECT sale_day_id, sale_paid FROM web_sales UNION ALL SELECT sale_day_id, sale_paid FROM phone_sales),
weeks AS (
    SELECT day_week_number AS week, sum(sale_paid) FILTER (day_of_week = 0) AS sundays,
        sum(sale_paid) FILTER (day_of_week = 3) AS wednesdays
    FROM sold, calendar WHERE day_id = sale_day_id GROUP BY day_week_number)
SELECT a.week, round(a.sundays / b.sundays, 2) AS sundays, round(a.wednesdays / b.wednesdays, 2) AS wednesdays
FROM weeks a JOIN weeks b ON a.week = b.week - 53 ORDER BY a.week;

-- growing_customers
WITH yearly AS (
    SELECT customer_code AS code, customer_family_name AS family, customer_mail AS mail, day_year AS year,
        sum(sale_list_price - sale_unit_price) AS saved, 'shop' AS channel
    FROM customer, shop_sales, calendar WHERE customer_id = sale_customer_id AND sale_day_id = day_id
    GROUP BY customer_code, customer_family_name, customer_mail, day_year
    UNION ALL
    SELECT customer_code, customer_family_name, customer_mail, day_year, sum(sale_list_price - sale_unit_price), 'web'
    FROM customer, web_sales, calendar WHERE customer_id = sale_customer_id AND sale_day_id = day_id
    GROUP BY customer_code, customer_family_name, customer_mail, day_year)
SELECT s2.code, s2.family, s2.mail FROM yearly s1, yearly s2, yearly w1, yearly w2
WHERE s1.code = s2.code AND s1.code = w1.code AND s1.code = w2.code AND s1.channel = 'shop' AND s2.channel = 'shop'
    AND w1.channel = 'web' AND w2.channel = 'web' AND s1.year = 2022 AND s2.year = 2023 AND w1.year = 2022 AND w2.year = 2023
    AND s1.saved > 0 AND w1.saved > 0 AND w2.saved / w1.saved > s2.saved / s1.saved
ORDER BY s2.code LIMIT 100;

-- counties
WITH in_shops AS (
    SELECT address_county AS county, day_quarter AS quarter, day_year AS year, sum(sale_paid) AS paid
    FROM shop_sales, calendar, address WHERE sale_day_id = day_id AND sale_address_id = address_id GROUP BY ALL),
online AS (
    SELECT address_county AS county, day_quarter AS quarter, day_year AS year, sum(sale_paid) AS paid
    FROM web_sales, calendar, address WHERE sale_day_id = day_id AND sale_address_id = address_id GROUP BY ALL)
SELECT s1.county, w2.paid / w1.paid AS online, s2.paid / s1.paid AS in_shops
FROM in_shops s1, in_shops s2, online w1, online w2
WHERE s1.quarter = 1 AND s1.year = 2022 AND s2.quarter = 2 AND s2.year = 2022 AND w1.quarter = 1 AND w1.year = 2022
    AND w2.quarter = 2 AND w2.year = 2022 AND s1.county = s2.county AND s1.county = w1.county AND s1.county = w2.county
ORDER BY s1.county;

-- all_channels
WITH a AS (
    SELECT product_maker, sum(sale_paid) AS paid FROM shop_sales, calendar, address, product
    WHERE product_maker IN (SELECT product_maker FROM product WHERE product_department = 'department 2')
        AND sale_product_id = product_id AND sale_day_id = day_id AND day_year = 2021 AND day_month = 5
        AND sale_address_id = address_id AND address_region_id <= 20 GROUP BY product_maker),
b AS (
    SELECT product_maker, sum(sale_paid) AS paid FROM phone_sales, calendar, address, product
    WHERE product_maker IN (SELECT product_maker FROM product WHERE product_department = 'department 2')
        AND sale_product_id = product_id AND sale_day_id = day_id AND day_year = 2021 AND day_month = 5
        AND sale_address_id = address_id AND address_region_id <= 20 GROUP BY product_maker),
c AS (
    SELECT product_maker, sum(sale_paid) AS paid FROM web_sales, calendar, address, product
    WHERE product_maker IN (SELECT product_maker FROM product WHERE product_department = 'department 2')
        AND sale_product_id = product_id AND sale_day_id = day_id AND day_year = 2021 AND day_month = 5
        AND sale_address_id = address_id AND address_region_id <= 20 GROUP BY product_maker)
SELECT product_maker, sum(paid) AS paid FROM (FROM a UNION ALL FROM b UNION ALL FROM c) channels
GROUP BY product_maker ORDER BY paid, product_maker LIMIT 100;

-- rush_hours
SELECT product_brand, clock_hour, clock_minute, sum(paid) AS paid
FROM product, clock, (
    SELECT sale_paid AS paid, sale_product_id, sale_clock_id FROM web_sales, calendar
    WHERE day_id = sale_day_id AND day_month = 11 AND day_year = 2023
    UNION ALL SELECT sale_paid, sale_product_id, sale_clock_id FROM phone_sales, calendar
    WHERE day_id = sale_day_id AND day_month = 11 AND day_year = 2023
    UNION ALL SELECT sale_paid, sale_product_id, sale_clock_id FROM shop_sales, calendar
    WHERE day_id = sale_day_id AND day_month = 11 AND day_year = 2023) sold
WHERE sale_product_id = product_id AND product_buyer = 1 AND sale_clock_id = clock_id AND clock_rush IS NOT NULL
GROUP BY product_brand, clock_hour, clock_minute ORDER BY product_brand, clock_hour, clock_minute;

-- net_profit
WITH shops AS (
    SELECT shop_name AS outlet, sum(sale_paid) AS paid, sum(coalesce(refund_amount, 0)) AS refunded
    FROM shop_sales LEFT JOIN shop_refunds ON sale_product_id = refund_product_id AND sale_order = refund_order,
        calendar, shop, product, campaign
    WHERE sale_day_id = day_id AND day_date BETWEEN DATE '2022-08-20' AND DATE '2022-09-19' AND sale_outlet_id = shop_id
        AND sale_product_id = product_id AND product_price > 50 AND sale_campaign_id = campaign_id AND NOT campaign_on_air
    GROUP BY shop_name),
sites AS (
    SELECT site_name AS outlet, sum(sale_paid) AS paid, sum(coalesce(refund_amount, 0)) AS refunded
    FROM web_sales LEFT JOIN web_refunds ON sale_product_id = refund_product_id AND sale_order = refund_order,
        calendar, site, product, campaign
    WHERE sale_day_id = day_id AND day_date BETWEEN DATE '2022-08-20' AND DATE '2022-09-19' AND sale_outlet_id = site_id
        AND sale_product_id = product_id AND product_price > 50 AND sale_campaign_id = campaign_id AND NOT campaign_on_air
    GROUP BY site_name)
SELECT channel, outlet, sum(paid) AS paid, sum(refunded) AS refunded
FROM (SELECT 'shop' AS channel, * FROM shops UNION ALL SELECT 'web', * FROM sites) both_of_them
GROUP BY ROLLUP (channel, outlet) ORDER BY channel, outlet;

-- sold_and_refunded
SELECT shop_name, sum(paid) AS paid, sum(lost) AS lost
FROM (SELECT sale_outlet_id AS place, sale_day_id AS day, sale_paid AS paid, 0::DECIMAL(7, 2) AS lost FROM shop_sales
    UNION ALL SELECT refund_outlet_id, refund_day_id, 0::DECIMAL(7, 2), refund_loss FROM shop_refunds) events, calendar, shop
WHERE day = day_id AND day_date BETWEEN DATE '2023-03-01' AND DATE '2023-03-15' AND place = shop_id
GROUP BY ROLLUP (shop_name) ORDER BY shop_name;

-- margins
SELECT sum(sale_profit) / sum(sale_paid) AS margin, product_department, product_class,
    grouping(product_department) + grouping(product_class) AS level,
    rank() OVER (PARTITION BY grouping(product_department) + grouping(product_class),
        CASE WHEN grouping(product_class) = 0 THEN product_department END ORDER BY sum(sale_profit) / sum(sale_paid)) AS place
FROM shop_sales, calendar, product, shop
WHERE day_year = 2023 AND day_id = sale_day_id AND product_id = sale_product_id AND shop_id = sale_outlet_id AND shop_region_id = 1
GROUP BY ROLLUP (product_department, product_class) ORDER BY level DESC, product_department, product_class LIMIT 100;

-- stock_levels
SELECT product_department, product_class, product_brand, product_code, avg(stock_units) AS units
FROM stock, calendar, product
WHERE stock_day_id = day_id AND stock_product_id = product_id AND day_month_number BETWEEN 385 AND 396
GROUP BY ROLLUP (product_department, product_class, product_brand, product_code)
ORDER BY product_department, product_class, product_brand, product_code LIMIT 100;

-- best_of_departments
SELECT * FROM (
    SELECT *, rank() OVER (PARTITION BY product_department ORDER BY paid DESC) AS place
    FROM (SELECT product_department, product_class, product_brand, day_quarter, day_month, shop_name,
            sum(sale_unit_price * sale_units) AS paid
        FROM shop_sales, calendar, shop, product
        WHERE sale_day_id = day_id AND sale_product_id = product_id AND sale_outlet_id = shop_id AND day_year = 2022
        GROUP BY ROLLUP (product_department, product_class, product_brand, day_quarter, day_month, shop_name)) totals) ranked
WHERE place <= 10 ORDER BY product_department, place;

-- shares
SELECT product_code, product_text, product_class, sum(sale_paid) AS paid,
    sum(sale_paid) * 100 / sum(sum(sale_paid)) OVER (PARTITION BY product_class) AS percent
FROM phone_sales, product, calendar
WHERE sale_product_id = product_id AND product_department IN ('department 1', 'department 5', 'department 6')
    AND sale_day_id = day_id AND day_date BETWEEN DATE '2021-02-10' AND DATE '2021-03-12'
GROUP BY product_code, product_text, product_class ORDER BY product_class, product_code, product_text LIMIT 100;

-- unusual_months
WITH months AS (
    SELECT product_brand, shop_name, day_year, day_month, sum(sale_unit_price) AS paid,
        avg(sum(sale_unit_price)) OVER (PARTITION BY product_brand, shop_name, day_year) AS usual,
        rank() OVER (PARTITION BY product_brand, shop_name ORDER BY day_year, day_month) AS number
    FROM product, shop_sales, calendar, shop
    WHERE sale_product_id = product_id AND sale_day_id = day_id AND sale_outlet_id = shop_id
        AND (day_year = 2022 OR (day_year = 2021 AND day_month = 12) OR (day_year = 2023 AND day_month = 1))
    GROUP BY product_brand, shop_name, day_year, day_month)
SELECT this.product_brand, this.shop_name, this.day_month, this.paid, earlier.paid AS before_it, later.paid AS after_it
FROM months this, months earlier, months later
WHERE this.product_brand = earlier.product_brand AND this.product_brand = later.product_brand AND this.shop_name = earlier.shop_name
    AND this.shop_name = later.shop_name AND this.number = earlier.number + 1 AND this.number = later.number - 1
    AND this.day_year = 2022 AND this.paid > 2 * this.usual
ORDER BY this.product_brand, this.shop_name, this.day_month LIMIT 100;

-- running_totals
WITH online AS (
    SELECT sale_product_id AS id, day_date,
        sum(sum(sale_unit_price)) OVER (PARTITION BY sale_product_id ORDER BY day_date ROWS UNBOUNDED PRECEDING) AS so_far
    FROM web_sales, calendar WHERE sale_day_id = day_id AND day_year = 2024 AND day_quarter = 1 GROUP BY sale_product_id, day_date),
in_shops AS (
    SELECT sale_product_id AS id, day_date,
        sum(sum(sale_unit_price)) OVER (PARTITION BY sale_product_id ORDER BY day_date ROWS UNBOUNDED PRECEDING) AS so_far
    FROM shop_sales, calendar WHERE sale_day_id = day_id AND day_year = 2024 AND day_quarter = 1 GROUP BY sale_product_id, day_date)
SELECT id, day_date, online.so_far AS online, in_shops.so_far AS in_shops FROM online FULL JOIN in_shops USING (id, day_date)
WHERE coalesce(online.so_far, 0) > coalesce(in_shops.so_far, 0) ORDER BY id, day_date LIMIT 100;

-- best_and_worst
SELECT best.place, best.id AS best, worst.id AS worst
FROM (SELECT id, row_number() OVER (ORDER BY profit DESC, id) AS place
    FROM (SELECT sale_product_id AS id, avg(sale_profit) AS profit FROM shop_sales WHERE sale_outlet_id = 4 GROUP BY sale_product_id
        HAVING avg(sale_profit) > 0.9 * (SELECT avg(sale_profit) FROM shop_sales WHERE sale_outlet_id = 4 AND sale_address_id IS NULL)) a
    ) best,
    (SELECT id, row_number() OVER (ORDER BY profit, id) AS place
    FROM (SELECT sale_product_id AS id, avg(sale_profit) AS profit FROM shop_sales WHERE sale_outlet_id = 4 GROUP BY sale_product_id
        HAVING avg(sale_profit) > 0.9 * (SELECT avg(sale_profit) FROM shop_sales WHERE sale_outlet_id = 4 AND sale_address_id IS NULL)) b
    ) worst
WHERE best.place = worst.place AND best.place <= 10 ORDER BY best.place;

-- slow_sellers
SELECT shop_name, product_code, sold.paid
FROM shop, product,
    (SELECT sale_outlet_id, avg(paid) AS usual
    FROM (SELECT sale_outlet_id, sale_product_id, sum(sale_unit_price) AS paid FROM shop_sales, calendar
        WHERE sale_day_id = day_id AND day_month_number BETWEEN 373 AND 384 GROUP BY sale_outlet_id, sale_product_id) each_one
    GROUP BY sale_outlet_id) shops,
    (SELECT sale_outlet_id, sale_product_id, sum(sale_unit_price) AS paid FROM shop_sales, calendar
    WHERE sale_day_id = day_id AND day_month_number BETWEEN 373 AND 384 GROUP BY sale_outlet_id, sale_product_id) sold
WHERE shops.sale_outlet_id = sold.sale_outlet_id AND sold.paid <= 0.1 * usual AND shop_id = sold.sale_outlet_id
    AND product_id = sold.sale_product_id
ORDER BY shop_name, product_code, sold.paid LIMIT 100;

-- in_all_three
SELECT count(*) AS customers FROM (
    SELECT DISTINCT customer_family_name, customer_given_name, day_month FROM shop_sales, calendar, customer
    WHERE sale_day_id = day_id AND sale_customer_id = customer_id AND day_month_number BETWEEN 397 AND 408
    INTERSECT SELECT DISTINCT customer_family_name, customer_given_name, day_month FROM phone_sales, calendar, customer
    WHERE sale_day_id = day_id AND sale_customer_id = customer_id AND day_month_number BETWEEN 397 AND 408
    EXCEPT SELECT DISTINCT customer_family_name, customer_given_name, day_month FROM web_sales, calendar, customer
    WHERE sale_day_id = day_id AND sale_customer_id = customer_id AND day_month_number BETWEEN 397 AND 408) loyal;

-- common_brands
WITH everywhere AS (
    SELECT product_id AS common_id FROM product, (
        SELECT product_brand_id AS brand, product_category_id AS kind FROM shop_sales, product, calendar
        WHERE sale_product_id = product_id AND sale_day_id = day_id AND day_year BETWEEN 2022 AND 2023
        INTERSECT SELECT product_brand_id, product_category_id FROM web_sales, product, calendar
        WHERE sale_product_id = product_id AND sale_day_id = day_id AND day_year BETWEEN 2022 AND 2023) kinds
    WHERE product_brand_id = brand AND product_category_id = kind),
usual AS (
    SELECT avg(paid) AS paid FROM (
        SELECT sale_units * sale_list_price AS paid FROM shop_sales, calendar WHERE sale_day_id = day_id AND day_year = 2023
        UNION ALL SELECT sale_units * sale_list_price FROM web_sales, calendar WHERE sale_day_id = day_id AND day_year = 2023) lines)
SELECT channel, product_brand_id, sum(paid) AS paid FROM (
    SELECT 'shop' AS channel, product_brand_id, sum(sale_units * sale_list_price) AS paid FROM shop_sales, product, calendar
    WHERE sale_product_id IN (SELECT common_id FROM everywhere) AND sale_product_id = product_id AND sale_day_id = day_id
        AND day_year = 2023 AND day_month = 11
    GROUP BY product_brand_id HAVING sum(sale_units * sale_list_price) > (SELECT paid FROM usual)
    UNION ALL
    SELECT 'web', product_brand_id, sum(sale_units * sale_list_price) FROM web_sales, product, calendar
    WHERE sale_product_id IN (SELECT common_id FROM everywhere) AND sale_product_id = product_id AND sale_day_id = day_id
        AND day_year = 2023 AND day_month = 11
    GROUP BY product_brand_id HAVING sum(sale_units * sale_list_price) > (SELECT paid FROM usual)) channels
GROUP BY ROLLUP (channel, product_brand_id) ORDER BY channel, product_brand_id LIMIT 100;

-- generous_discounts
SELECT sum(sale_discount) AS discounts FROM phone_sales, product, calendar
WHERE product_maker = 321 AND product_id = sale_product_id AND day_id = sale_day_id
    AND day_date BETWEEN DATE '2022-01-15' AND DATE '2022-04-15'
    AND sale_discount > (SELECT 1.3 * avg(sale_discount) FROM phone_sales, calendar
        WHERE sale_product_id = product_id AND day_id = sale_day_id AND day_date BETWEEN DATE '2022-01-15' AND DATE '2022-04-15');

-- dear_products
SELECT address_state, count(*) AS lines FROM address, customer, shop_sales, calendar, product p
WHERE address_id = customer_address_id AND customer_id = sale_customer_id AND sale_day_id = day_id AND sale_product_id = p.product_id
    AND day_month_number = (SELECT DISTINCT day_month_number FROM calendar WHERE day_year = 2023 AND day_month = 1)
    AND p.product_price > 1.2 * (SELECT avg(q.product_price) FROM product q WHERE q.product_department = p.product_department)
GROUP BY address_state HAVING count(*) >= 10 ORDER BY lines, address_state;

-- also_elsewhere
SELECT profile_gender, profile_status, profile_schooling, count(*) AS customers
FROM customer c, address, profile
WHERE customer_address_id = address_id AND address_state IN ('state 3', 'state 4', 'state 5') AND profile_id = customer_profile_id
    AND EXISTS (SELECT * FROM shop_sales, calendar
        WHERE c.customer_id = sale_customer_id AND sale_day_id = day_id AND day_year = 2024 AND day_month <= 4)
    AND (EXISTS (SELECT * FROM web_sales, calendar
            WHERE c.customer_id = sale_customer_id AND sale_day_id = day_id AND day_year = 2024 AND day_month <= 4)
        OR EXISTS (SELECT * FROM phone_sales, calendar
            WHERE c.customer_id = sale_customer_id AND sale_day_id = day_id AND day_year = 2024 AND day_month <= 4))
GROUP BY ALL ORDER BY profile_gender, profile_status, profile_schooling;

-- split_orders
SELECT count(DISTINCT sale_order) AS orders, sum(sale_tax) AS tax, sum(sale_profit) AS profit
FROM phone_sales one, calendar, address, call_centre
WHERE day_date BETWEEN DATE '2023-02-01' AND DATE '2023-04-02' AND one.sale_sent_day_id = day_id AND one.sale_address_id = address_id
    AND address_state = 'state 11' AND one.sale_outlet_id = centre_id AND centre_name = 'centre 1'
    AND EXISTS (SELECT * FROM phone_sales other WHERE one.sale_order = other.sale_order AND one.sale_depot_id <> other.sale_depot_id)
    AND NOT EXISTS (SELECT * FROM phone_refunds WHERE one.sale_order = refund_order);

-- split_and_refunded
WITH split AS (
    SELECT one.sale_order AS number FROM web_sales one, web_sales other
    WHERE one.sale_order = other.sale_order AND one.sale_depot_id <> other.sale_depot_id)
SELECT count(DISTINCT sale_order) AS orders, sum(sale_profit) AS profit FROM web_sales, calendar, address, site
WHERE day_date BETWEEN DATE '2021-05-01' AND DATE '2021-06-30' AND sale_sent_day_id = day_id AND sale_address_id = address_id
    AND address_state = 'state 12' AND sale_outlet_id = site_id AND site_name = 'site 2'
    AND sale_order IN (SELECT number FROM split) AND sale_order IN (SELECT refund_order FROM web_refunds, split WHERE refund_order = number);

-- came_back
SELECT product_code, shop_name, count(*) AS lines, avg(s.sale_units) AS sold, stddev_samp(refund_units) AS spread
FROM shop_sales s, shop_refunds, phone_sales p, calendar d1, calendar d2, calendar d3, shop, product
WHERE d1.day_year = 2022 AND d1.day_quarter = 1 AND d1.day_id = s.sale_day_id AND product_id = s.sale_product_id
    AND shop_id = s.sale_outlet_id AND s.sale_customer_id = refund_customer_id AND s.sale_product_id = refund_product_id
    AND s.sale_order = refund_order AND refund_day_id = d2.day_id AND d2.day_year = 2022 AND d2.day_quarter <= 3
    AND refund_customer_id = p.sale_customer_id AND refund_product_id = p.sale_product_id AND p.sale_day_id = d3.day_id
    AND d3.day_year >= 2022
GROUP BY product_code, shop_name ORDER BY product_code, shop_name;

-- kept
WITH in_shops AS (
    SELECT day_year AS year, sale_product_id AS id, sale_customer_id AS who, sum(sale_units) AS units
    FROM shop_sales LEFT JOIN shop_refunds ON refund_order = sale_order AND refund_product_id = sale_product_id
        JOIN calendar ON sale_day_id = day_id
    WHERE refund_order IS NULL GROUP BY day_year, sale_product_id, sale_customer_id),
by_phone AS (
    SELECT day_year AS year, sale_product_id AS id, sale_customer_id AS who, sum(sale_units) AS units
    FROM phone_sales LEFT JOIN phone_refunds ON refund_order = sale_order AND refund_product_id = sale_product_id
        JOIN calendar ON sale_day_id = day_id
    WHERE refund_order IS NULL GROUP BY day_year, sale_product_id, sale_customer_id)
SELECT s.id, s.who, s.units, p.units AS by_phone FROM in_shops s LEFT JOIN by_phone p ON p.year = s.year AND p.id = s.id AND p.who = s.who
WHERE coalesce(p.units, 0) > 0 AND s.year = 2022 ORDER BY s.id, s.who LIMIT 100;

-- complaints
SELECT sale_customer_id, sum(paid) AS paid FROM (
    SELECT sale_customer_id, CASE WHEN refund_units IS NULL THEN sale_units ELSE sale_units - refund_units END * sale_unit_price AS paid
    FROM shop_sales LEFT JOIN shop_refunds ON refund_product_id = sale_product_id AND refund_order = sale_order, complaint
    WHERE refund_complaint_id = complaint_id AND complaint_text = 'complaint 28') lines
GROUP BY sale_customer_id ORDER BY paid, sale_customer_id LIMIT 100;

-- long_chain
WITH refunded AS (
    SELECT sale_product_id AS id FROM phone_sales, phone_refunds WHERE sale_product_id = refund_product_id AND sale_order = refund_order
    GROUP BY sale_product_id HAVING sum(sale_list_price * sale_units) > 2 * sum(refund_amount)),
sold AS (
    SELECT product_id, shop_name, bought.address_city AS bought_in, home.address_city AS lives_in, day_year, count(*) AS lines
    FROM shop_sales, shop_refunds, refunded, calendar, shop, customer, profile p1, profile p2, campaign, household h1, household h2,
        address bought, address home, income i1, income i2, product
    WHERE sale_outlet_id = shop_id AND sale_day_id = day_id AND sale_customer_id = customer_id AND sale_profile_id = p1.profile_id
        AND sale_household_id = h1.household_id AND sale_address_id = bought.address_id AND sale_product_id = product_id
        AND sale_product_id = refund_product_id AND sale_order = refund_order AND sale_product_id = refunded.id
        AND customer_profile_id = p2.profile_id AND customer_household_id = h2.household_id AND customer_address_id = home.address_id
        AND sale_campaign_id = campaign_id AND h1.household_income_id = i1.income_id AND h2.household_income_id = i2.income_id
        AND p1.profile_status <> p2.profile_status AND product_colour IN ('colour 1', 'colour 20', 'colour 33', 'colour 61')
        AND product_price BETWEEN 35 AND 50
    GROUP BY product_id, shop_name, bought.address_city, home.address_city, day_year)
SELECT a.product_id, a.shop_name, a.bought_in, a.lives_in, a.lines, b.lines AS next_year FROM sold a, sold b
WHERE a.product_id = b.product_id AND a.shop_name = b.shop_name AND a.day_year = 2021 AND b.day_year = 2022
ORDER BY a.product_id, a.shop_name;

-- short_of_stock
SELECT product_text, depot_name, sold_on.day_week_number AS week, count(*) AS lines
FROM phone_sales JOIN stock ON sale_product_id = stock_product_id JOIN depot ON depot_id = stock_depot_id
    JOIN product ON product_id = sale_product_id JOIN profile ON sale_profile_id = profile_id
    JOIN household ON sale_household_id = household_id JOIN calendar sold_on ON sale_day_id = sold_on.day_id
    JOIN calendar counted_on ON stock_day_id = counted_on.day_id JOIN calendar sent_on ON sale_sent_day_id = sent_on.day_id
    LEFT JOIN campaign ON sale_campaign_id = campaign_id
WHERE sold_on.day_week_number = counted_on.day_week_number AND stock_units < sale_units AND sent_on.day_date > sold_on.day_date + 5
    AND household_budget = 'band 2' AND sold_on.day_year = 2021 AND profile_status = 'divorced'
GROUP BY product_text, depot_name, week ORDER BY lines DESC, product_text, depot_name, week LIMIT 100;

-- in_stock
SELECT product_code, product_text, product_price FROM product, stock, calendar, shop_sales
WHERE product_price BETWEEN 60 AND 90 AND stock_product_id = product_id AND day_id = stock_day_id
    AND day_date BETWEEN DATE '2022-05-25' AND DATE '2022-07-24' AND product_maker IN (129, 270, 821, 423)
    AND stock_units BETWEEN 100 AND 500 AND sale_product_id = product_id
GROUP BY product_code, product_text, product_price ORDER BY product_code, product_text LIMIT 100;

-- unsteady_stock
WITH months AS (
    SELECT depot_id, product_id, day_month, stddev_samp(stock_units) AS spread, avg(stock_units) AS mean
    FROM stock, product, depot, calendar
    WHERE stock_product_id = product_id AND stock_depot_id = depot_id AND stock_day_id = day_id AND day_year = 2023
    GROUP BY depot_id, product_id, day_month)
SELECT a.depot_id, a.product_id, a.mean, b.mean AS next_month FROM months a, months b
WHERE a.product_id = b.product_id AND a.depot_id = b.depot_id AND a.day_month = 1 AND b.day_month = 2
    AND a.spread > a.mean AND b.spread > b.mean
ORDER BY a.depot_id, a.product_id;

-- unknowns
SELECT channel, day_year, day_quarter, product_department, count(*) AS lines, sum(sale_paid) AS paid FROM (
    SELECT 'shop' AS channel, day_year, day_quarter, product_department, sale_paid FROM shop_sales, product, calendar
    WHERE sale_outlet_id IS NULL AND sale_day_id = day_id AND sale_product_id = product_id
    UNION ALL SELECT 'web', day_year, day_quarter, product_department, sale_paid FROM web_sales, product, calendar
    WHERE sale_customer_id IS NULL AND sale_day_id = day_id AND sale_product_id = product_id) lines
GROUP BY channel, day_year, day_quarter, product_department ORDER BY channel, day_year, day_quarter, product_department;
