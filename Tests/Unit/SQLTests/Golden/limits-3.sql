alter database filestore connection limit 7
alter database filestore set transaction_timeout = '5s'
alter role all set temp_file_limit = '1GB'
