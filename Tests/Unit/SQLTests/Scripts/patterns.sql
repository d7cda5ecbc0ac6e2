-- Regular expressions: anchors and newlines
select count(*) from regexp_matches(E'x\n', '^', 'gn')
> 2
select regexp_replace(E'x\ny\n', '^', '> ', 'gn'), regexp_replace(E'x\ny\n', '$', ';', 'gn')
> > x\n> y\n> |x;\ny;\n;
select f, E'x\ny' ~ ('(?' || f || ')x.y'), E'x\ny' ~ ('(?' || f || ')x[^z]y'), E'x\ny' ~ ('(?' || f || ')^y'), E'x\ny' ~ ('(?' || f || ')x\Dy') from unnest(array['n', 'm', 'p', 'w', 's']) f
> n|f|f|t|t
> m|f|f|t|t
> p|f|f|f|t
> w|t|t|t|t
> s|t|t|f|t
-- Prefixes and options
select 'x.' ~ '***=x.', 'xy' ~ '***=x.', 'X' ~ '***:(?i)x', 'X' ~* '(?c)x', regexp_like('x+', 'x+$', 'q'), 'xy' ~ '(?x) x  y # comment', 'xy' ~ 'x(?#comment)y'
> t|f|t|f|f|t|t
select 'x' ~ '(?z)x'
> ERROR 2201B
select regexp_like('x', 'x', 'z')
> ERROR 22023
-- Escapes and bracket expressions
select 'K' ~ '\u004b', 'K' ~ '\U0000004B', 'K' ~ '\x04b', 'K' ~ '\113', E'\t' ~ '\cI', '\' ~ '[\B]', 'é' ~ '^\w$', 'É' ~* '[é]'
> t|t|t|t|t|t|t|t
select 'one two' ~ '[[:<:]]two[[:>:]]', 'one two' ~ '\mwo', 'one two' ~ 'one\M', 'one' ~ '\Aone\Z', 'one' ~ 'o\Yn'
> t|f|t|t|t
select '-' ~ '[\w-]', ']' ~ '[]x]', '-' ~ '[[.-.]]', 'x' ~ '[[=x=]]', '[' ~ '[x[]', '5' ~ '[^[:alpha:]]', ',' ~ '[+--]', 'x{,2}' ~ '^x{,2}$'
> t|t|t|t|t|t|t|t
select 'xyxy' ~ '^(xy)\1$', 'xyx' ~ '^(xy)\1$', regexp_match('xy', '(x)(?=(y))'), 'xy' ~ '(?<=x)y', 'xy' ~ '(?<!x)y', '' ~ '', 'x' ~ '^(|x)$'
> t|f|{x}|t|f|t|t
select regexp_match('xxxx', 'x{2,3}'), regexp_match('xxxx', 'x{2,}?'), repeat('xy', 3000) ~ '^(x|y)*$'
> {xxx}|{xx}|t
-- Patterns that only other dialects accept
select 'x' ~ 'x*+'
> ERROR 2201B
select 'x' ~ '(?>x)'
> ERROR 2201B
select 'x' ~ 'x(?i)'
> ERROR 2201B
select 'x' ~ '^*x'
> ERROR 2201B
select 'x' ~ '(?=x)+'
> ERROR 2201B
select 'x' ~ 'x{256}'
> ERROR 2201B
select 'x' ~ 'x{3,2}'
> ERROR 2201B
select 'x' ~ 'x{1'
> ERROR 2201B
select 'x' ~ '(x\1)'
> ERROR 2201B
select 'x' ~ '\1(x)'
> ERROR 2201B
select 'x' ~ '(x)(?=\1)'
> ERROR 2201B
select 'x' ~ '[\w-z]'
> ERROR 2201B
select 'x' ~ '[z-a]'
> ERROR 2201B
select 'x' ~ '[a-c-e]'
> ERROR 2201B
select 'x' ~ '[[:nothing:]]'
> ERROR 2201B
select 'x' ~ '[x'
> ERROR 2201B
select 'x' ~ 'x)'
> ERROR 2201B
select 'x' ~ '\p'
> ERROR 2201B
select 'x' ~ 'x\'
> ERROR 2201B
-- Start positions and numbered matches
select regexp_count('éxéxéx', 'x', 3), regexp_count('xy', '^y', 2), regexp_count('xX', 'x', 1, 'i'), regexp_count('x', '', 2), regexp_count('x', '', 3)
> 2|0|2|1|0
select regexp_instr('éxyéxy', 'xy'), regexp_instr('éxyéxy', 'xy', 1, 2), regexp_instr('éxyéxy', '(x)(y)', 1, 2, 1, '', 1), regexp_instr('xy', 'x', 1, 2), regexp_instr('xy', 'y', 1, 1, 0, '', 1), regexp_instr('xy', 'y', 1, 1, 0, '', 2)
> 2|5|6|0|2|0
select regexp_substr('x1y22', '\d+', 1, 2), regexp_substr('x1y22', '(\w)(\d+)', 3, 1, '', 1), regexp_substr('x', '(y)?x', 1, 1, '', 1)
> 22|y|NULL
select regexp_replace('xxxx', 'x', '-', 2), regexp_replace('xxxx', 'x', '-', 2, 2), regexp_replace('xXxX', 'x', '-', 2, 0, 'i'), regexp_replace('xxxx', 'x', '-', 1, 2, 'g'), regexp_replace('xx', 'x', '-', 1, 5)
> x-xx|xx-x|x---|x-xx|xx
select regexp_count('x', 'x', 0)
> ERROR 22023
select regexp_instr('x', 'x', 1, 1, 2)
> ERROR 22023
select regexp_substr('x', 'x', 1, 1, 'g')
> ERROR 22023
-- SIMILAR TO
select substring('monday' similar '#"m_n#"%' escape '#'), substring('monday' from '%#"n_a#"%' for '#'), substring('monday' from '#"n_a#"%' for '#')
> mon|nda|NULL
select substring('xxéyy' similar 'x*#"%#"y*' escape '#'), substring('xyz' similar '(xy|x)#"%' escape '#'), substring('xyz' similar '#"(x|xy)#"%' escape '#'), substring('xyz' similar 'x%' escape '#'), substring('xyz' similar 'x%' escape null)
> xxéyy|yz|xy|xyz|NULL
select substring('xyz' similar '#"x#"y#"z' escape '#')
> ERROR 2200C
select 'xy' similar to 'x#"y#"' escape '#', ']' similar to '[]%]', '.' similar to '[]%]', 'x1' similar to '[[:alpha:]_]_', 'x%' similar to 'x\%'
> t|t|f|t|t
select similar_to_escape('x#"_#"[^]%]%', '#')
> ^(?:x){1,1}?(.){1,1}(?:[^]%].*)$
