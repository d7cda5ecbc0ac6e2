-- Input of dates, times and timestamps.
select date '2024.060', date '2024-366', date '20240229', date '240229', date 'J2460370', date 'March 5, 2024', date '5-mar-24'
> 2024-02-29|2024-12-31|2024-02-29|2024-02-29|2024-02-29|2024-03-05|2024-03-05
select date '0044-03-15 BC', date '3/5/69', date '3/5/70', date 'y2024m03d05', date 'epoch', date '-infinity'
> 0044-03-15 BC|2069-03-05|1970-03-05|2024-03-05|1970-01-01|-infinity
select date '2023-02-29'
> ERROR 22008
select date '13/01/2024'
> ERROR 22008
select date '2024-03'
> ERROR 22007
select date 'Marc 5 2024'
> ERROR 22007
select time '2024-01-02 03:04:05', time '030405.5', time 'T0304', time '12:30 am', time '24:00', time '23:59:60', time 'allballs'
> 03:04:05|03:04:05.5|03:04:00|00:30:00|24:00:00|24:00:00|00:00:00
select time '10:00 Europe/Paris'
> ERROR 22007
select time '2024-07-01 10:00 Europe/Paris', time '10:00 Etc/GMT+4', time '10:00 MSK'
> 10:00:00|10:00:00|10:00:00
select time '13:00 pm'
> ERROR 22008
select time '24:00:01'
> ERROR 22008
select timestamp '20240305T070809', timestamp 'Tue Mar 5 07:08:09.5 2024 PST', timestamp 'J2460375.25', timestamp '2024-03-05T07:08:09Z'
> 2024-03-05 07:08:09|2024-03-05 07:08:09.5|2024-03-05 06:00:00|2024-03-05 07:08:09
select timestamptz '4714-11-23 23:00-01 BC', timestamptz '294277-01-01 00:30+01'
> 4714-11-24 00:00:00+00 BC|294276-12-31 23:30:00+00
select timestamptz '4714-11-23 23:00+00 BC'
> ERROR 22008
select timestamptz '2024-03-05 070809-03', timestamptz '2024-03-05 07:08 +0530', timestamptz '2024-03-05 07:08 MET DST', timestamptz '2024-03-05 07:08 utc+3'
> 2024-03-05 10:08:09+00|2024-03-05 01:38:00+00|2024-03-05 05:08:00+00|2024-03-05 10:08:00+00
select timestamptz '2024-03-05 07:08 +16'
> ERROR 22009
select timestamptz '2024-03-05 07:08 Nowhere/Land'
> ERROR 22023
select timestamptz '2024-03-05 07:08 nowhere'
> ERROR 22007
select timestamp '2024-03-05 07:08 09:10'
> ERROR 22007
select timestamp 'today 10:00' - timestamp 'yesterday'
> 1 day 10:00:00

-- Input of intervals.
select interval 'P0001-02-03T04:05:06', interval 'P00010203T040506', interval 'P1.5Y-2WT0.5H', interval 'PT1e2S'
> 1 year 2 mons 3 days 04:05:06|1 year 2 mons 3 days 04:05:06|1 year 6 mons -14 days +00:30:00|00:01:40
select interval '2 millenniums', interval '1.75 months', interval '@ 1 day 2 hours ago', interval '1-2 3 4:05', interval '3 4' day to hour, interval '4:05' minute to second
> 2000 years|1 mon 22 days 12:00:00|-1 days -02:00:00|1 year 2 mons 3 days 04:05:00|3 days 04:00:00|00:04:05
select interval '-2147483648 months -2147483648 days -9223372036854775808 microseconds'
> -178956970 years -8 mons -2147483648 days -2562047788:00:54.775808
select interval '1.5 seconds 2 milliseconds'
> ERROR 22007
select interval '1 day 2 days'
> ERROR 22007
select interval '1 2'
> ERROR 22007
select interval 'P1H'
> ERROR 22007
select interval '2147483648 days'
> ERROR 22015
select interval '178956971 years'
> ERROR 22008

-- Abbreviations of zones.
select timestamptz '2024-01-15 12:00 IST', timestamptz '2024-01-15 12:00 ART', timestamptz '2024-01-15 12:00 ACT', timestamptz '2024-01-15 12:00 NST', timestamptz '2024-01-15 12:00 HKT'
> 2024-01-15 10:00:00+00|2024-01-15 15:00:00+00|2024-01-15 17:00:00+00|2024-01-15 15:30:00+00|2024-01-15 04:00:00+00
select timestamptz '2010-06-01 12:00 MSK', timestamptz '2012-06-01 12:00 MSK', timestamptz '2016-06-01 12:00 MSK', timestamptz '2012-06-01 12:00+00' at time zone 'msk'
> 2010-06-01 09:00:00+00|2012-06-01 08:00:00+00|2016-06-01 09:00:00+00|2012-06-01 16:00:00
select count(*), md5(string_agg(abbrev || ('2020-01-15 12:00 ' || abbrev)::timestamptz, ',' order by abbrev)) from pg_timezone_abbrevs
> 195|a253d9fa30d70ea79f7c470983080690
select * from pg_timezone_abbrevs where abbrev in ('CEST', 'NPT') order by abbrev
> CEST|02:00:00|t
> NPT|05:45:00|f
select * from pg_timezone_names where name = 'Asia/Tokyo'
> Asia/Tokyo|JST|09:00:00|f

-- Regions, POSIX zones and offsets.
select timestamptz '2024-03-10 02:30 America/New_York', timestamptz '2024-11-03 01:30 america/new_york', timestamptz '1800-01-01 America/New_York'
> 2024-03-10 07:30:00+00|2024-11-03 06:30:00+00|1800-01-01 04:56:02+00
select timestamptz '2500-01-15 Australia/Sydney', timestamptz '2500-07-15 Australia/Sydney', timestamptz '2500-01-15 Europe/Dublin'
> 2500-01-14 13:00:00+00|2500-07-14 14:00:00+00|2500-01-15 00:00:00+00
select timestamp '2024-03-01 12:00' at time zone 'AAA3BBB,J60,J300', timestamp '2024-02-29 12:00' at time zone 'AAA3BBB,J60,J300', timestamp '2024-02-29 12:00' at time zone 'AAA3BBB,59,300', timestamp '2024-07-01' at time zone 'AAA3BBB'
> 2024-03-01 14:00:00+00|2024-02-29 15:00:00+00|2024-02-29 14:00:00+00|2024-07-01 02:00:00+00
select now() at time zone '../zoneinfo/Asia/Tokyo'
> ERROR 22023
select now() at time zone '/usr/share/zoneinfo/Asia/Tokyo'
> ERROR 22023
select now() at time zone 'Asia/../Asia/Tokyo'
> ERROR 22023
select now() at time zone 'zone.tab'
> ERROR 22023
select make_timestamptz(2024, 1, 1, 12, 0, 0, '+02:00'), make_timestamptz(2024, 1, 1, 12, 0, 0, '-0330'), make_timestamptz(2024, 1, 1, 12, 0, 0, 'UTC+2'), make_timestamptz(2024, 1, 1, 12, 0, 0, 'PDT')
> 2024-01-01 10:00:00+00|2024-01-01 15:30:00+00|2024-01-01 14:00:00+00|2024-01-01 19:00:00+00
select make_timestamptz(2024, 1, 1, 12, 0, 0, '+16')
> ERROR 22023
select make_timestamptz(2024, 1, 1, 12, 0, 0, '2')
> ERROR 22023
set timezone = 'CET-1CEST,M3.5.0,M10.5.0/3'
> SET
select timestamptz '2024-03-31 00:59+00', timestamptz '2024-03-31 01:00+00', timestamptz '2024-10-27 00:59+00', timestamptz '2024-10-27 01:00+00'
> 2024-03-31 01:59:00+01|2024-03-31 03:00:00+02|2024-10-27 02:59:00+02|2024-10-27 02:00:00+01
select timestamptz(date '2024-07-01', time '12:00'), "timestamp"(date '2024-07-01', time '12:00'), timestamptz(date '2024-07-01')
> 2024-07-01 12:00:00+02|2024-07-01 12:00:00|2024-07-01 00:00:00+02
set time zone interval '+05:30' hour to minute
> SET
select current_setting('timezone'), timestamptz '2024-01-01 00:00+00'
> <+05:30>-05:30|2024-01-01 05:30:00+05:30
set time zone interval '-2' hour
> SET
show timezone
> <-02>+02
> SHOW
set time zone -1.5
> SET
show timezone
> <-01:30>+01:30
> SHOW
set timezone = 'asia/tokyo'
> SET
show timezone
> Asia/Tokyo
> SHOW
set timezone = 'PDT'
> ERROR 22023
reset timezone
> RESET

-- Functions.
select extract(timezone_h from timestamptz '2024-03-05'), date_part('j', date '2024-03-05')
> 0|2460375
select date_bin('200000000 days', timestamp '2024-01-01', timestamp '2000-01-01')
> ERROR 22008
select date_bin('1 hour', timestamp '294000-01-01', timestamp '4000-01-01 BC')
> ERROR 22008
select date_bin('15 minutes', timestamp '1999-12-31 23:50', timestamp '2000-01-01')
> 1999-12-31 23:45:00
select (date '2024-01-01', date '2024-02-01') overlaps (date '2024-03-01', date '2024-01-31'), (time '10:00', interval '1 hour') overlaps (time '11:00', time '12:00')
> t|f
select (timestamp '2024-01-01', timestamp '2024-01-01') overlaps (timestamp '2024-01-01', interval '1 day'), (timestamp '2024-01-01', timestamp '2024-02-01') overlaps (null::timestamp, timestamp '2024-01-15'), (timestamp '2024-01-01', timestamp '2024-02-01') overlaps (null::timestamp, timestamp '2024-03-15')
> t|t|NULL

-- IntervalStyle.
create table spans (id serial, span interval)
> CREATE TABLE
insert into spans (span) values ('0'), ('1 year 2 mons'), ('-3 days -04:05:06.5'), ('1 mon -1 day 00:00:01'), ('-00:00:00.25'), ('-1 year 25 hours')
> INSERT 0 6
set intervalstyle = iso_8601
> SET
select span, span::text::interval = span, to_json(span) from spans order by id
> PT0S|t|"PT0S"
> P1Y2M|t|"P1Y2M"
> P-3DT-4H-5M-6.5S|t|"P-3DT-4H-5M-6.5S"
> P1M-1DT1S|t|"P1M-1DT1S"
> PT-0.25S|t|"PT-0.25S"
> P-1YT25H|t|"P-1YT25H"
set intervalstyle = postgres_verbose
> SET
select span, span::text::interval = span from spans order by id
> @ 0|t
> @ 1 year 2 mons|t
> @ 3 days 4 hours 5 mins 6.5 secs ago|t
> @ 1 mon -1 days 1 sec|t
> @ 0.25 secs ago|t
> @ 1 year -25 hours ago|t
set intervalstyle = 'SQL_STANDARD'
> SET
select span, span::text::interval = span from spans order by id
> 0|t
> 1-2|t
> -3 4:05:06.5|t
> +0-1 -1 +0:00:01|t
> -0:00:00.25|t
> -1-0 +0 +25:00:00|t
select interval '-1 2:03:04', interval '-1 +2:03:04'
> -1 2:03:04|+0-0 -1 +2:03:04
set intervalstyle = german
> ERROR 22023
create index on spans ((span::text))
> ERROR 42P17
reset intervalstyle
> RESET
select interval '-1 2:03:04', interval '-1 +2:03:04'
> -1 days +02:03:04|-1 days +02:03:04

-- DateStyle.
set timezone = 'Europe/Berlin'
> SET
set datestyle = sql, dmy
> SET
select date '01/02/2024', timestamp '2024-03-05 07:08:09.5', timestamptz '2024-07-05 07:08', date '0044-03-15 BC', to_json(date '2024-03-05')
> 01/02/2024|05/03/2024 07:08:09.5|05/07/2024 07:08:00 CEST|15/03/0044 BC|"2024-03-05"
set datestyle = postgres
> SET
show datestyle
> Postgres, DMY
> SHOW
select date '2024-03-05', timestamptz '2024-03-05 07:08'
> 05-03-2024|Tue 05 Mar 07:08:00 2024 CET
set datestyle = us
> SET
select date '2024-03-05', timestamp '0044-03-15 07:08 BC'
> 03-05-2024|Fri Mar 15 07:08:00 0044 BC
set datestyle = german
> SET
select current_setting('datestyle'), date '2024-03-05', timestamptz '2024-03-05 07:08'
> German, DMY|05.03.2024|05.03.2024 07:08:00 CET
set datestyle = iso, ymd
> SET
select date '01/02/03', date '08-Jan-1999'
> 2001-02-03|1999-01-08
set datestyle = iso, sql
> ERROR 22023
reset timezone
> RESET

-- Stored definitions mean the same in every style.
reset datestyle
> RESET
create view written_month_first as select date '01/02/2024' as day, interval '-1 2:00' as span
> CREATE VIEW
set datestyle = sql, dmy
> SET
set intervalstyle = sql_standard
> SET
create table written_day_first (day date default '01/02/2024' check (day < '03/02/2024'), span interval default '-1 2:00')
> CREATE TABLE
select * from written_month_first
> 02/01/2024|+0-0 -1 +2:00:00
reset datestyle
> RESET
reset intervalstyle
> RESET
insert into written_day_first default values returning *
> 2024-02-01|-1 days -02:00:00
> INSERT 0 1
insert into written_day_first values ('2024-02-10')
> ERROR 23514
create index on written_day_first ((day::text))
> ERROR 42P17
