-- The types
select $$pear:3,1a,3B 'it''s' ap\ ple:20000 fig fig:2dc$$::tsvector, ''::tsvector
> 'ap ple':16383 'fig':2C 'it''s' 'pear':1A,3B|
select $$!(a | b:*Ba) <2> (c <-> d) & !!e | 'f g'$$::tsquery
> !( 'a' | 'b':*AB ) <2> ( 'c' <-> 'd' ) & !!'e' | 'f g'
select 'a:0'::tsvector
> ERROR 42601
select 'a b'::tsquery
> ERROR 42601
select 'a <16385> b'::tsquery
> ERROR 22023
select repeat('x', 3000)::tsvector
> ERROR 54000
select tsvectorsend('ab:1A,7 c'), tsquerysend('!a:*B <3> b | c')
> \x000000026162000002c001000763000000|\x000000060203010000630002040003010000620002010104016100
select string_agg(v::text, ';' order by v) from unnest('{b,a:2,a:1,a:1A,aa,a b,a,""}'::tsvector[]) v
> ;'a';'b';'aa';'a':2;'a':1A;'a':1;'a' 'b'
select string_agg(q::text, ';' order by q) from unnest('{b,a,c,!a,a&b,b&a,a|b,a<->b,a<2>b,zz}'::tsquery[]) q
> 'a';'c';'b';'zz';!'a';'a' <2> 'b';'a' <-> 'b';'a' | 'b';'b' & 'a';'a' & 'b'
select 'a:1 b:4'::tsvector || 'b:1B c', strip('a:1'), setweight('a:1 b:2', 'a', '{b}'), length('a b'::tsvector)
> 'a':1 'b':4,5B 'c'|'a'|'a':1 'b':2A|2
select ts_delete('a b c', array['a', null]), ts_filter('a:1A,2 b:3', '{a}'), array_to_tsvector('{b,a,b}'), tsvector_to_array('b a')
> 'b' 'c'|'a':1A|'a' 'b'|{a,b}
select * from unnest('a:1A,2 b'::tsvector)
> a|{1,2}|{A,D}
> b|NULL|NULL
select 'a'::tsquery && 'b|c', !!'a&b'::tsquery, tsquery_phrase('a', 'b', 3), numnode('a&!b'), querytree('a&!b'), querytree('a|!b'), 'a&b'::tsquery @> 'b'
> 'a' & ( 'b' | 'c' )|!( 'a' & 'b' )|'a' <3> 'b'|4|'a'|T|t
select ts_rewrite('red & big & car | bus', 'car & red', 'ferrari | mini'), ts_rewrite('a & !b', 'b', '')
> 'bus' | 'big' & ( 'mini' | 'ferrari' )|'a'
select ts_rewrite('a & b & c', $$select 'a'::tsquery, 'x | y'::tsquery$$)
> 'b' & 'c' & ( 'y' | 'x' )
select ts_rewrite('a', 'select 1')
> ERROR 22023

-- Matching and ranking
select q, v @@ q, strip(v) @@ q, ts_rank(v, q), ts_rank_cd(v, q), ts_rank('{.2,.3,.5,.9}', v, q, 33), ts_rank_cd(v, q, 5) from (values ('a:1A,5 ab:2 b:3B,6 c:4,9'::tsvector)) d(v), unnest('{a,a:B,a:*&c,a<->b,a<2>b,!a<->b,!a<->!b,a<->(b|ab)<->c,(a&!c)<->b,b|z,a&!c}'::tsquery[]) q
> 'a'|t|t|0.6231253|1.1|0.16143277|0.06612352
> 'a':B|f|t|0.6231253|0|0.16143277|0
> 'a':* & 'c'|t|t|0.16714787|0.175|0.0961935|0.029922564
> 'a' <-> 'b'|t|f|0.8061629|0.1|0.22788236|0.048089836
> 'a' <2> 'b'|t|f|0.8061629|0.2857143|0.22788236|0.13739952
> !'a' <-> 'b'|t|f|0.8061629|0.4|0.22788236|0.19235934
> !'a' <-> !'b'|t|f|0.8061629|1.6|0.22788236|0.3847187
> 'a' <-> ( 'b' | 'ab' ) <-> 'c'|f|f|0.98235893|0|0.2496594|0
> ( 'a' & !'c' ) <-> 'b'|t|f|0.9528874|0.1|0.24806708|0.048089836
> 'b' | 'z'|t|t|0.12918453|0.5|0.05278511|0.040074863
> 'a' & !'c'|f|f|0.55085194|1|0.19424698|0.48089835

-- The parser
select string_agg(tokid || '[' || token || ']', ' ') from ts_parse('default', 'well-known x2-é-7 1-2 -1.5 -1.2.3 4e5x 12ab a.b ann.lee@mail.org/x https://a.org:80/p?q=1 a_b')
> 16[well-known] 11[well] 12[-] 11[known] 12[ ] 15[x2-é] 9[x2] 12[-] 10[é] 12[-] 22[7] 12[ ] 22[1] 21[-2] 12[ ] 20[-1.5] 12[ ] 12[-] 8[1.2.3] 12[ ] 7[4e5] 1[x] 12[ ] 3[12ab] 12[ ] 19[a.b] 12[ ] 4[ann.lee@mail.org] 19[/x] 12[ ] 14[https://] 5[a.org:80/p?q=1] 6[a.org:80] 18[/p?q=1] 12[ ] 1[a] 12[_] 1[b]
select string_agg(tokid || '[' || token || ']', ' ') from ts_parse('default', '~/a /usr/../b.txt. <a b="c>">x</a> <!-- c --> <style>a b</style> &amp; &#xaf; a<b')
> 19[~/a] 12[ ] 19[/usr/../b.txt] 12[. ] 13[<a b="c>">] 1[x] 13[</a>] 12[ ] 13[<!-- c -->] 12[ ] 13[<style>] 12[a b] 13[</style>] 12[ ] 23[&amp;] 12[ ] 23[&#xaf;] 12[ ] 1[a] 12[<] 1[b]
select alias, token, dictionaries, dictionary, lexemes from ts_debug('english', 'The 3 boats')
> asciiword|The|{english_stem}|english_stem|{}
> blank| |{}|NULL|NULL
> uint|3|{simple}|simple|{3}
> blank| |{}|NULL|NULL
> asciiword|boats|{english_stem}|english_stem|{boat}
select count(*) from ts_token_type('default')
> 23

-- Configurations
set default_text_search_config = english
> SET
select to_tsvector('The ships were sailing to far-away harbours'), get_current_ts_config(), 'ships' @@ 'ship'
> 'away':8 'far':7 'far-away':6 'harbour':9 'sail':4 'ship':2|english|t
select to_tsvector('german', 'Die Häuser'), to_tsvector('russian', 'и корабли ships'), to_tsvector('french', 'les chevaux')
> 'haus':2|'ship':3 'корабл':2|'cheval':2 'le':1
select count(*), count(distinct to_tsvector(oid::regconfig, 'the nations')) from pg_ts_config where cfgnamespace = 11
> 29|5
select to_tsvector('klingon', 'x')
> ERROR 42704
select to_tsquery('ships:*A <-> (the <-> (of | seas)) & !far-away'), plainto_tsquery('the ships of old'), phraseto_tsquery('the ships of old')
> 'ship':*A <2> 'sea' & !( 'far-away' <-> 'far' <-> 'away' )|'ship' & 'old'|'ship' <2> 'old'
select websearch_to_tsquery(t) from unnest(array['"old ships" or -boats sea', 'a or', 'x:y (z) "open end', '- - sea or or']) t
> 'old' <-> 'ship' | !'boat' & 'sea'
> 
> 'x' & 'y' & 'z' & 'open' <-> 'end'
> !!'sea'
select to_tsvector('{"b": "old ships", "a": ["the", "sea", 1]}'::json), jsonb_to_tsvector('{"keys": [1, true, "x"]}', '["key", "numeric"]')
> 'old':1 'sea':5 'ship':2|'1':3 'key':1
select ts_headline('A grey ship left the <i>harbour</i> at dawn with 12 well-fed sailors, and after many long weeks at sea the ship reached another harbour in the south.', 'ship & harbour', o) from unnest(array['', 'MaxWords=6, MinWords=3', 'HighlightAll=on, StartSel="[ ", StopSel=]', 'MaxFragments=2, MaxWords=7, MinWords=2']) o
> <b>ship</b> left the  <b>harbour</b>  at dawn with 12 well-fed sailors, and after many long
> <b>ship</b> left the  <b>harbour</b>
> A grey [ ship] left the <i>[ harbour]</i> at dawn with 12 well-fed sailors, and after many long weeks at sea the [ ship] reached another [ harbour] in the south.
> grey <b>ship</b> left the  <b>harbour</b>  at dawn ... <b>ship</b> reached another <b>harbour</b> in the south
select ts_headline('{"a": ["old ships", 1]}'::jsonb, 'ship'), ts_headline('one two three', 'x'::tsquery, 'MinWords=2')
> {"a": ["old <b>ships</b>", 1]}|one two
select ts_headline('a', 'a'::tsquery, 'MinWords=50')
> ERROR 22023

-- Columns and indexes
create table doc (id integer primary key, language regconfig default 'english', body text, v tsvector, q tsquery)
> CREATE TABLE
insert into doc (id, body) select g, 'ships' || case g % 3 when 0 then ' sailing' when 1 then ' sailors' else ' sinking' end || ' n' || g from generate_series(1, 30) g
> INSERT 0 30
create index on doc using gin (v)
> CREATE INDEX
create index by_body on doc using gist (to_tsvector(language, body))
> CREATE INDEX
update doc set v = to_tsvector(body), q = plainto_tsquery(body)
> UPDATE 30
set enable_seqscan = off
> SET
select w, (select count(*) from doc where v @@ w), (select count(*) from doc where w @@ to_tsvector(language, body)) from unnest('{sail,sail:*,!sail,sail|sink,sail|!sink,ship<->sink,sink<->ship,n1:*&!sailor,sail:A}'::tsquery[]) w
> 'sail'|10|10
> 'sail':*|20|20
> !'sail'|20|20
> 'sail' | 'sink'|20|20
> 'sail' | !'sink'|20|20
> 'ship' <-> 'sink'|10|10
> 'sink' <-> 'ship'|0|0
> 'n1':* & !'sailor'|6|6
> 'sail':A|0|0
select * from doc where id = 3
> 3|english|ships sailing n3|'n3':3 'sail':2 'ship':1|'ship' & 'sail' & 'n3'
select * from ts_stat('select v from doc') order by ndoc desc, word limit 3
> ship|30|30
> sail|10|10
> sailor|10|10

-- Configurations and dictionaries of a schema
create text search dictionary stops (template = pg_catalog.simple, stopwords = english, accept = false)
> CREATE TEXT SEARCH DICTIONARY
create text search dictionary stems (template = snowball, language = klingon)
> ERROR 42704
create text search dictionary stems (template = snowball, language = english)
> CREATE TEXT SEARCH DICTIONARY
create text search configuration mine (parser = default)
> CREATE TEXT SEARCH CONFIGURATION
alter text search configuration mine add mapping for asciiword, word with stops, stems
> ALTER TEXT SEARCH CONFIGURATION
alter text search configuration mine drop mapping for url
> ERROR 42704
select to_tsvector('mine', 'the 2 ships'), ts_lexize('stops', 'the'), ts_lexize('stops', 'ship')
> 'ship':2|{}|NULL
create view stemmed as select to_tsvector('mine', 'the ships')
> CREATE VIEW
create index by_mine on doc using gin (to_tsvector('mine', body))
> CREATE INDEX
alter text search configuration mine rename to ours
> ALTER TEXT SEARCH CONFIGURATION
alter text search dictionary stops (stopwords)
> ALTER TEXT SEARCH DICTIONARY
select *, pg_get_indexdef('by_mine'::regclass) from stemmed
> 'ship':2 'the':1|CREATE INDEX by_mine ON script.doc USING gin (to_tsvector('ours'::regconfig, body))
comment on text search configuration ours is 'two dictionaries'
> COMMENT
select obj_description('ours'::regconfig, 'pg_ts_config'), dictinitoption from pg_ts_dict where dictname = 'stems'
> two dictionaries|language = 'english'
drop text search dictionary stems
> ERROR 2BP01
drop text search dictionary stems cascade
> DROP TEXT SEARCH DICTIONARY
select to_regclass('stemmed'), to_regclass('by_mine')
> NULL|NULL
drop text search configuration if exists ours
> DROP TEXT SEARCH CONFIGURATION
reset enable_seqscan
> RESET
