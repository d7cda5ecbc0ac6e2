-- The hashes equal PostgreSQL's for every length of the last block, with and without a seed.
select hashtext(''), hashtext('a'), hashtext('jobs'), hashtext(null)
> -1477818771|1075015857|-1679774495|NULL
select sum(hashtextextended(left('éabcdefghijklmnopqrstuvwxyz', n), n - 5)) from generate_series(0, 27) n
> -17945410088520260825
