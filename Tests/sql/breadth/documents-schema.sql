-- JSON documents of three sizes, for documents.sql. PostgreSQL stores the larger ones compressed, as it does by default.

create table documents (id int primary key, size text not null, doc jsonb not null);

-- 20 000 documents of about 0.5 kB, 300 of 30 kB, and 4 of 2.5 MB.
insert into documents
select id, size, jsonb_build_object(
    'id', id, 'placed', date '2024-01-01' + id % 365, 'total', round(id * 1.37, 2),
    'customer', jsonb_build_object('name', 'Customer ' || id % 1000, 'address', jsonb_build_object('city', 'City ' || id % 50)),
    'items', (
        select jsonb_agg(jsonb_build_object(
            'sku', md5(id || '/' || n), 'quantity', 1 + (id + n) % 9, 'price', round((id * n::bigint % 9973) / 100.0, 2),
            'gift', n % 7 = 0, 'tags', jsonb_build_array('t' || n % 5, 'u' || n % 11)) order by n)
        from generate_series(1, items) n))
from (values ('small', 1, 20000, 3), ('medium', 20001, 20300, 250), ('large', 20301, 20304, 20000)) sizes (size, first, last, items),
    generate_series(first, last) id;
