create table tally_factor (factor integer primary key);
select pg_extension_config_dump('tally_factor', '');
create function tally(amount integer) returns integer stable return amount * (select max(factor) from tally_factor);
