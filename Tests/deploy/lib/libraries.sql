select 'complete' as libraries
where 'ä' < 'b' collate "de-x-icu" and 'a' < 'B' collate "en_US.utf8"  -- ICU, without the C library's locales
  and to_tsvector('english', 'running') @@ 'run'::tsquery  -- libstemmer
  and timestamptz '2020-01-01 00:00Z' at time zone 'Asia/Tokyo' = '2020-01-01 09:00'  -- tzdata
  and encode(convert_to('€', 'WIN1252'), 'hex') = '80'  -- the modules of iconv
  and 'abc' ~ '^a.c$'  -- PCRE2
