-- Read uncommitted is shown as it was requested.
begin isolation level read uncommitted
> BEGIN
show transaction_isolation
> read uncommitted
> SHOW
select current_setting('transaction_isolation'), setting from pg_settings where name = 'transaction_isolation'
> read uncommitted|read uncommitted
set transaction isolation level read uncommitted
> SET
commit and chain
> COMMIT
show transaction_isolation
> read uncommitted
> SHOW
select 1
> 1
set transaction isolation level read committed
> ERROR 25001
rollback
> ROLLBACK
show transaction_isolation
> read committed
> SHOW
set session characteristics as transaction isolation level read uncommitted
> SET
show default_transaction_isolation
> read uncommitted
> SHOW
show transaction_isolation
> read uncommitted
> SHOW
begin isolation level read committed
> BEGIN
show transaction_isolation
> read committed
> SHOW
commit
> COMMIT
set default_transaction_isolation = 'READ UNCOMMITTED'
> SET
select setting from pg_settings where name like '%transaction_isolation'
> read uncommitted
> read uncommitted
reset default_transaction_isolation
> RESET
show transaction_isolation
> read committed
> SHOW
