-- to_char for dates and intervals.
select to_char(date '2024-03-05', '"\"week\"" DD'), to_char(date '2024-03-05', '\"YYYY\" \ "a\\b"')
> "week" 05|"2024" \ a\b
select to_char(timestamp '2024-03-22 17:08:09.123456', 'FMDDth "of" FMMonth, Y,YYY CC RM rm|Day|TMDay|DY A.M. b.c. FF1 FF4 SSSS J')
> 22nd of March, 2,024 21 III  iii |Friday   |Friday|FRI P.M. a.d. 1 1234 61689 2460392
select to_char(date '2021-01-03', 'IYYY IYY IY I IW ID IDDD WW W DDD D Q'), to_char(date '0044-03-15 BC', 'YYYY BC CC')
> 2020 020 20 0 53 7 371 01 1 003 1 1|0044 BC -01
set timezone = 'America/St_Johns'
> SET
select to_char(timestamptz '2024-07-01', 'TZ tz OF FMOF TZH:TZM'), to_char(timestamp '2024-07-01', '[TZ] OF')
> NDT ndt -02:30 -2:30 -02:30|[] +00
set timezone = 'Pacific/Guam'
> SET
select to_char(timestamptz '2024-07-01', 'TZ tz')
> ChST chst
reset timezone
> RESET
select to_char(interval '1 year 2 mons 3 days 28:05:06.7', 'YYYY MM DD HH24 HH12 MI SS MS'), to_char(interval '-90 minutes', 'HH24:MI'), to_char(time '17:05', 'HH:MI am')
> 0001 02 03 28 04 05 06 700|-01:-30|05:05 pm
select to_char(interval '1 day', 'Day')
> ERROR 22007

-- to_date and to_timestamp.
select to_date('2024 -MAR', 'YYYY/MON'), to_date('20240305', 'YYYYMMDD'), to_date('5th march 24', 'DDth Month YY'), to_date('2024 XI', 'YYYY RM')
> 2024-03-01|2024-03-05|2024-03-05|2024-11-01
select to_date('2024-060', 'YYYY-DDD'), to_date('2020-53-7', 'IYYY-IW-ID'), to_date('2460375', 'J'), to_date('44 BC', 'YYYY BC'), to_date('19 05', 'CC YY'), to_date('2,024', 'Y,YYY')
> 2024-02-29|2021-01-03|2024-03-05|0044-01-01 BC|1805-01-01|2024-01-01
select to_timestamp('2024-03-05 07:08 pm -03:30', 'YYYY-MM-DD HH:MI am TZH:TZM'), to_timestamp('2024 12.3', 'YYYY SS.MS'), to_timestamp('2024 12.3456', 'YYYY SS.FF2'), to_timestamp('2024 3661', 'YYYY SSSS')
> 2024-03-05 22:38:00+00|2024-01-01 00:00:12.3+00|2024-01-01 00:00:12.35+00|2024-01-01 01:01:01+00
select to_date('20241', 'YYYYMMDD')
> ERROR 22007
select to_date('2024-01-Feb-03', 'YYYY-MM-Mon-DD')
> ERROR 22007
select to_date('2024-10', 'YYYY-IW')
> ERROR 22007
select to_date('2024   MAR', 'FXYYYY MON')
> ERROR 22007
select to_date('2023-366', 'YYYY-DDD')
> ERROR 22008
select to_date('2023-02-29', 'YYYY-MM-DD')
> ERROR 22008
select to_timestamp('13', 'HH12')
> ERROR 22007

-- to_char for numbers.
select to_char(7, 'FM99.'), to_char(1e20::float8, '999999999999999999999D9'), to_char(1234.5678::float4, '9999.9999')
> 7| 100000000000000000000| 1234.57
select to_char(-5.2, '9909.99'), to_char(0.5, '9.99'), to_char(0.5, 'FM9.99'), to_char(0, 'FM9.99'), to_char(1.5, 'FM9.900'), to_char(1234, '99.9')
>   -05.20|  .50|.5|0.|1.500| ##.#
select to_char(-12, 'S999'), to_char(12, '999S'), to_char(-12, 'MI999'), to_char(12, 'PL999'), to_char(12, 'SG999'), to_char(-12, '999PR'), to_char(12, 'FM999PR')
>  -12| 12+|- 12|+  12|+ 12| <12>|12
select to_char(1234567, '9G999G999'), to_char(12, '9,999'), to_char(22, '99th'), to_char(112, '999TH'), to_char(12.45, '99V9'), to_char(12, 'L99 "9\"s"')
>  1,234,567|    12| 22nd| 112TH| 125|  12 9"s
select to_char(1994, 'RN'), to_char(4.6, 'FMrn'), to_char(4000, 'RN'), to_char(0.0004859, '9.99EEEE'), to_char(-1234::float8, '9.9EEEE'), to_char('NaN'::numeric, '9.9EEEE'), to_char('NaN'::numeric, '999')
>         MCMXCIV|v|###############| 4.86e-04|-1.2e+03| #.#####| NaN
select to_char(1, '9.9.9')
> ERROR 42601
select to_char(1, 'S9MI')
> ERROR 42601
select to_char(9223372036854775807, '9V9')
> ERROR 22003

-- to_number.
select to_number('12,345.6-', '99G999D9S'), to_number('<12.5>', '99.9PR'), to_number('$1,234.567', 'L9,999.99'), to_number('42nd', '99th'), to_number('1234', '99V99')
> -12345.6|-12.5|1234.56|42|12.3400000000000000
select to_number('abc', '999')
> ERROR 22P02
