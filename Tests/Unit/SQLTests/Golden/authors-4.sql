create role author
grant create on schema public to author
set role author
create table t (id int primary key, at timestamptz) with (expiry_column = 'at')
create function keep() returns trigger language plpgsql as 'begin return old; end'
create trigger keep before delete on t for each row execute function keep()
reset role
-- This pauses the expiry.
alter table t owner to admin
