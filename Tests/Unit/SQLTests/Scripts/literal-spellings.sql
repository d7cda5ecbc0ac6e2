-- A sign may precede an array index in a path
select '[1,2]'::jsonb #> array[k], '[1,2]'::json #>> array[k], ('[1,2]'::jsonb)[k] from unnest(array['+1', '-2', '01', '1 ', '+ 1', '+-1', '', '4294967297']) k
> 2|2|2
> 1|1|1
> 2|2|2
> NULL|NULL|NULL
> NULL|NULL|NULL
> NULL|NULL|NULL
> NULL|NULL|NULL
> NULL|NULL|NULL
select '[1,2]'::jsonb #- '{1}', jsonb_set('[1,2]', '{-1}', '3'), jsonb_insert('[1,2]', '{+1}', '3'), '{" 1": 2}'::jsonb #> '{" 1"}'
> [1]|[1, 3]|[1, 3, 2]|2
select '[1,2]'::jsonb #- '{"1 "}'
> ERROR 22P02
-- The fields of an interval constant are part of its value
select g * interval '1' year from generate_series(1, 2) g group by g * interval '13 months' year order by 1
> 1 year
> 2 years
select g * interval '1' day from generate_series(1, 2) g group by g * interval '1 day 2 hours' day order by 1
> 1 day
> 2 days
select g * interval '1' day from generate_series(1, 2) g group by g * interval '2 days 2 hours' day order by 1
> ERROR 42803
