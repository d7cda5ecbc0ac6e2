-- Each function with the seed 0 and with another, whose halves are both set.
create type pair as (a int, b text)
> CREATE TYPE
create type mood as enum ('sad', 'fine')
> CREATE TYPE
create domain positive as int check (value > 0)
> CREATE DOMAIN
create type textrange as range (subtype = text)
> CREATE TYPE
select hashint2(v::int2), hashint2extended(v::int2, -7), hashint4(v), hashint4extended(v, 0), hashint4extended(v, -7) from unnest(array[0, 1, -1, 32767]) v
> -272711505|6070635583126202392|-272711505|4154612158245552303|6070635583126202392
> -1905060026|-7474253914743946148|-1905060026|-3670598878359251130|-7474253914743946148
> 385747274|-4439390734192008633|385747274|-1888257769727981238|-4439390734192008633
> 1289782602|1148263283983153706|1289782602|1790040721271588170|1148263283983153706
select hashint8(v), hashint8extended(v, 0), hashint8extended(v, 5000000000) from unnest(array[1, -1, 5000000000, -9223372036854775807]) v
> -1905060026|-3670598878359251130|8801778289061523532
> 385747274|-1888257769727981238|3555701207770262345
> -694934712|-5263616605311196344|-6503604477269576824
> 1859433618|1352946186504680594|-4524719456669648530
select hashfloat4(v::float4), hashfloat4extended(v::float4, -7), hashfloat8(v), hashfloat8extended(v, -7) from unnest('{0,-0,0.1,-3e10,NaN,Infinity}'::float8[]) v
> 0|-7|0|-7
> 0|-7|0|-7
> -222057114|1331249708339811919|-573871567|-2696600655974396010
> 563643992|2053639161929448104|794893431|3389129445879653265
> -1275764840|4069007790686844125|-1275764840|4069007790686844125
> -2133226302|-1601148545406781702|-2133226302|-1601148545406781702
select hash_numeric(v), hash_numeric_extended(v, -7) from unnest('{0,1,1.00,-1,0.00001,123456789.0123,1e20,NaN,Infinity}'::numeric[]) v
> -1|-8
> 1324868424|7897210607837065870
> 1324868424|7897210607837065870
> 1324868424|7897210607837065870
> 1951971036|-8631892162374195806
> 697694417|-2595805816269804362
> 1324868429|7897210607837065867
> 0|-7
> 0|-7
select hashoid(4000000000), hashoidextended(7, -7), hashchar('a'), hashcharextended('a', -7), hashname('abc'), hashnameextended('abc', -7)
> -739285521|6864052857081505386|463612535|6795714193694498309|-785388649|-311900745630446676
select hashbpchar('ab  '::char(6)), hashbpcharextended('ab', -7), hashoidvector('1 2 4000000000'), hashoidvectorextended('1 2', -7)
> 1718550461|7103909406415251804|1696220836|5502415168280839057
select hashinet(v), hashinetextended(v, -7) from unnest('{10.0.0.1,10.0.0.0/8,::1}'::inet[]) v
> 1455329472|-7157680105598045039
> 853331015|-6454774797113106221
> 1984372031|668606541253084902
select hashmacaddr('08:00:2b:01:02:03'), hashmacaddrextended('08:00:2b:01:02:03', -7), hashmacaddr8('08:00:2b:01:02:03:04:05'), hashmacaddr8extended('08:00:2b:01:02:03:04:05', -7)
> 294987870|-418845334508400293|-445665214|-7009207149191161854
select hashtid('(70000,3)'), hashtidextended('(1,258)', -7), pg_lsn_hash('16/B374D848'), pg_lsn_hash_extended('F0000000/1', -7)
> -1785034907|1779330473248774856|-570699069|-3151196818925437457
select time_hash('12:30:01.5'), time_hash_extended('24:00', -7), timetz_hash('12:30+02'), timetz_hash_extended('12:30-05:30', -7)
> -1982180076|-1951800849794712847|-2143017637|8840105891146079994
select timestamp_hash(v), timestamp_hash_extended(v, -7) from unnest('{2024-02-29 12:00,1970-01-01,infinity}'::timestamp[]) v
> 376416086|-7967987500726977091
> 680174221|4355038767086388274
> -1524351049|-4181099878007920731
select interval_hash(v), interval_hash_extended(v, -7) from unnest('{1 mon,30 days,-1 second}'::interval[]) v
> 1574789525|3488515250946255374
> 1574789525|3488515250946255374
> -890640397|1124512828446030274
select uuid_hash('a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'), uuid_hash_extended('a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', -7)
> 1154666245|6351006613388725939
select jsonb_hash(v), jsonb_hash_extended(v, 0), jsonb_hash_extended(v, -7) from jsonb_array_elements('[null, true, false, 1.5, "a", [], {}, [true, [1]], {"a": {"b": false}, "cc": null}]') v
> -2147483647|-9223372034707292159|9223372034707292154
> -2147483646|-9223372034707292158|1749118124258313308
> -2147483644|-9223372034707292156|-3152736451581089768
> -1454515754|395035744513415638|6630391121753755613
> -1072467791|-5631385854857219919|7833238557011828359
> 0|0|-7
> 0|0|-7
> -822615219|1715863782098985805|-2516179171262481865
> 1558245958|4293957675301007942|-2167774111833615081
select hash_array('{1,NULL,3}'::int[]), hash_array('{}'::int[]), hash_array('{{a},{b}}'::text[]), hash_array_extended('{1.5}'::numeric[], -7), hash_array('{1}'::positive[])
> -1134681668|1|-1103066928|-2592980917248503812|-1905059995
select hash_array(array[true]), hash_array(array['\x01'::bytea]), hash_array(array[date '1999-12-31']), hash_array(array['5'::xid]), hash_array(array['5000000000'::xid8]), hash_array(array[int4range(1, 5)])
> -1905059995|595046209|385747305|-1330264677|-694934681|728650300
select hash_record(row(1, 'a'::text, null::date)), hash_record_extended(row(1, 'a')::pair, -7), hash_array(array[row(1, 'a')::pair, null])
> -2140863691|6715668123466376619|-2140862730
select hash_range(v), hash_range_extended(v, -7) from unnest('{empty,"(,)","[1.5,2]","(1,)","(,3)"}'::numrange[]) v
> 484847245|3498236248516626616
> 1061745599|6169204372911575710
> -411871594|4035668265727150415
> 971651215|-3722606963055031110
> 59389506|-2684778031029808251
select hash_range(textrange('a', 'b')), hash_range('[2020-01-01,2020-02-01]'::daterange)
> -50428114|-981819821
select hash_multirange(v), hash_multirange_extended(v, -7) from unnest(array['{}', '{[1,3)}', '{(,0),[5,7],[9,)}']::int4multirange[]) v
> 1|1
> 1703467285|3358396645394131991
> 1932265150|-999837001217685879
select hashenum('sad'::mood) = hashenum('sad'::mood), hashenum('sad'::mood) = hashenum('fine'::mood), hashenumextended('sad'::mood, 0)::bit(32) = hashenum('sad'::mood)::bit(32)
> t|f|t
select hashint4(null), hashint8extended(1, null)
> NULL|NULL
select hash_array(array['{}'::json])
> ERROR 42883
select hash_array('{}'::tsvector[])
> ERROR 42883
select hash_record(row(1, 1::money))
> ERROR 42883
select hashint4(1::bigint)
> ERROR 42883
-- They are immutable.
create table sampled as select g as id from generate_series(1, 100) g
create index on sampled ((hashint4(id) & 15))
> CREATE INDEX
select count(*) from sampled where hashint4(id) & 15 = 3
> 6
