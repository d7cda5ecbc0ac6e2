-- FileStore only.
-- A field cannot be dropped from the keys of an index. The cascade does not drop a materialized view instead.
create type pair as (id int, a int)
> CREATE TYPE
create table t (id int, b pair)
> CREATE TABLE
create materialized view m as select * from t with no data
> CREATE MATERIALIZED VIEW
create unique index on m (id, b)
> CREATE INDEX
alter type pair drop attribute id cascade
> ERROR 0A000
