-- Columns of jsonb are binary. Index entries, arrays and the values of added columns keep the text.
create table d (id integer primary key, doc jsonb, list jsonb[])
create index on d (doc) where id = 1
insert into d values (1, '{"bb": [1.50, -2e1, true, false, null], "a": {"": "é\n"}}', array['{"a": 1}'::jsonb])
insert into d values (2, 'null'), (3, '"x"'), (4, '[]'), (5, '{}'), (6, jsonb_build_array(repeat('x', 251))), (7, jsonb_build_array(repeat('x', 252)))
alter table d add column added jsonb default '[1]'
