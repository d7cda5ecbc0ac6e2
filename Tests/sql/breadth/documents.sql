-- SQL/JSON over the documents of documents-schema.sql. shop.sql describes the format.

-- name: value/small
select sum(json_value(doc, '$.total' returning numeric)) from documents where id <= 20000;

-- name: value/medium
select sum(json_value(doc, '$.total' returning numeric)) from documents where id between 20001 and 20300;

-- name: value/large
select sum(json_value(doc, '$.total' returning numeric)) from documents where id > 20300;

-- name: several-values/small
select max(json_value(doc, '$.customer.address.city')), max(json_value(doc, '$.placed' returning date)),
  sum(json_value(doc, '$.items[2].quantity' returning int)) from documents where id <= 20000;

-- name: several-values/medium
select max(json_value(doc, '$.customer.address.city')), max(json_value(doc, '$.placed' returning date)),
  sum(json_value(doc, '$.items[2].quantity' returning int)) from documents where id between 20001 and 20300;

-- name: several-values/large
select max(json_value(doc, '$.customer.address.city')), max(json_value(doc, '$.placed' returning date)),
  sum(json_value(doc, '$.items[2].quantity' returning int)) from documents where id > 20300;

-- name: filter/small
select count(*) from documents where id <= 20000 and json_exists(doc, '$.items[*] ? (@.price > $least)' passing 99.5 as least);

-- name: filter/medium
select count(*) from documents where id between 20001 and 20300 and json_exists(doc, '$.items[*] ? (@.price > $least)' passing 99.5 as least);

-- name: filter/large
select count(*) from documents where id > 20300 and json_exists(doc, '$.items[*] ? (@.price > $least)' passing 99.5 as least);

-- name: query/medium
select sum(jsonb_array_length(json_query(doc, '$.items[*].sku' with wrapper))) from documents where id between 20001 and 20300;

-- name: query/large
select sum(jsonb_array_length(json_query(doc, '$.items[*].sku' with wrapper))) from documents where id > 20300;

-- name: table/small
select count(sku), sum(quantity * price), count(*) filter (where gift) from documents,
  json_table(doc, '$.items[*]' columns (sku text, quantity int, price numeric, gift bool)) where id <= 20000;

-- name: table/medium
select count(sku), sum(quantity * price), count(*) filter (where gift) from documents,
  json_table(doc, '$.items[*]' columns (sku text, quantity int, price numeric, gift bool)) where id between 20001 and 20300;

-- name: table/large
select count(sku), sum(quantity * price), count(*) filter (where gift) from documents,
  json_table(doc, '$.items[*]' columns (sku text, quantity int, price numeric, gift bool)) where id > 20300;

-- name: nested-table/small
select city, count(tag), max(line) from documents, json_table(doc, '$' columns (city text path '$.customer.address.city',
  nested '$.items[*]' columns (line for ordinality, nested '$.tags[*]' columns (tag text path '$')))) where id <= 20000 group by city;

-- name: nested-table/medium
select city, count(tag), max(line) from documents, json_table(doc, '$' columns (city text path '$.customer.address.city',
  nested '$.items[*]' columns (line for ordinality, nested '$.tags[*]' columns (tag text path '$')))) where id between 20001 and 20300 group by city;

-- name: nested-table/large
select city, count(tag), max(line) from documents, json_table(doc, '$' columns (city text path '$.customer.address.city',
  nested '$.items[*]' columns (line for ordinality, nested '$.tags[*]' columns (tag text path '$')))) where id > 20300 group by city;

-- name: filtered-table/medium
select count(sku) from documents, json_table(doc, '$.items[*] ? (@.quantity > 4)' columns (sku text)) where id between 20001 and 20300;

-- name: filtered-table/large
select count(sku) from documents, json_table(doc, '$.items[*] ? (@.quantity > 4)' columns (sku text)) where id > 20300;

-- name: constructors/small
select sum(length(json_object('id': id, 'size': size, 'pair': json_array(id, size) returning text))) from documents where id <= 20000;
