-- Statements in the forms that ORMs send, for the database of forum-schema.sql. shop.sql describes the format.

-- name: django/login
select u.* from users u where (upper(u.email::text) = upper('m77@forum.test') or u.username = 'm77@forum.test') limit 21;

-- name: django/select-related
select t.*, b.*, u.username, a.username from topics t inner join boards b on (t.board_id = b.id) inner join users u on (t.user_id = u.id)
  left outer join users a on (t.assignee_id = a.id) order by t.bumped_at desc, t.id desc limit 100;

-- name: django/many-to-many-distinct
select distinct t.* from topics t inner join topic_tags x on (t.id = x.topic_id) inner join tags g on (x.tag_id = g.id) where g.name in
  ('tag900', 'tag1950') order by t.bumped_at desc limit 20;

-- name: django/annotate-count
select t.*, count(p.id) as replies from topics t left outer join posts p on (t.id = p.topic_id) group by t.id order by t.id asc limit 30
  offset 60;

-- name: django/subquery-latest
select u.id, (select u0.created_at from posts u0 where u0.user_id = (u.id) order by u0.created_at desc limit 1) as latest from users u order
  by u.username asc limit 50;

-- name: django/exclude
select t.id from topics t where not (exists(select 1 as a from topic_tags u1 where (u1.tag_id = 1 and u1.topic_id = (t.id)) limit 1)) order
  by t.id desc limit 20;

-- name: django/exists
select 1 as a from posts p inner join topics t on (p.topic_id = t.id) where t.board_id = 2 limit 1;

-- name: django/date-hierarchy
select min(p.created_at) as first, max(p.created_at) as last from posts p;

-- name: django/inactive
select count(*) as __count from users u where not u.active;

-- name: django/sliced-prefetch
select col1, col2 from (select * from (select p.id as col1, p.topic_id as col2, row_number() over (partition by p.topic_id order by p.score
  desc, p.id) as qual0 from posts p where p.topic_id in (14, 29, 3004, 39999)) qualify where (qual0 > 0 and qual0 <= 2)) qualify_mask;

-- name: django/reverse-one-to-one
select u.id from users u left outer join profiles p on (u.id = p.user_id) where p.id is null order by u.id asc limit 10;

-- name: django/json-key
select count(*) from users u where (u.preferences #> array['digest', 'days']) = '7'::jsonb;

-- name: django/update-related
begin;
update posts set score = (posts.score + 1) where posts.id in (select u0.id from posts u0 inner join users u1 on (u0.user_id = u1.id) where
  u1.username = 'member9000');
rollback;

-- name: django/select-for-update
select t.id, u.username from topics t inner join users u on (t.user_id = u.id) where t.id in (select u0.topic_id from topic_tags u0 where
  u0.tag_id = 990) order by t.id for update of t;

-- name: django/next-by-date
select p.id from posts p where (p.created_at > '2025-06-20'::timestamp or (p.created_at = '2025-06-20'::timestamp and p.id > 5)) order by
  p.created_at asc, p.id asc limit 1;

-- name: rails/or
-- parameters
select 9000, 9000, 25;
-- run
select topics.* from topics where (topics.user_id = $1 or topics.assignee_id = $2) order by topics.id desc limit $3;

-- name: rails/polymorphic
-- parameters
select 'Post', 22, 43, 'Topic', 8;
-- run
select notifications.* from notifications where (subject_type = $1 and subject_id in ($2, $3) or subject_type = $4 and subject_id = $5);

-- name: rails/eager-load-ids
-- parameters
select 20;
-- run
select distinct topics.bumped_at as alias_0, topics.id from topics left outer join posts on posts.topic_id = topics.id where
  topics.deleted_at is null order by topics.bumped_at desc limit $1;

-- name: rails/only-deleted
select topics.id from topics where topics.deleted_at is not null;

-- name: rails/unread
-- parameters
select 1, false;
-- run
select count(*) from notifications where notifications.user_id = $1 and notifications.read = $2;

-- name: rails/admins
-- parameters
select true;
-- run
select users.email from users where users.admin = $1;

-- name: rails/find-each-join
-- parameters
select 30000, 1000;
-- run
select posts.* from posts inner join topics on topics.id = posts.topic_id where topics.deleted_at is null and posts.id > $1 order by
  posts.id asc limit $2;

-- name: rails/feed
-- parameters
select 700, 30;
-- run
select posts.* from posts where user_id in (select followed_id from follows where follower_id = $1) order by created_at desc limit $2;

-- name: rails/maximum
-- parameters
select 1;
-- run
select max(notifications.id) from notifications where notifications.user_id = $1;

-- name: rails/delayed-job
begin;
update builds set locked_at = '2026-01-01' where id in (select builds.id from builds where (run_at <= '2026-01-01' and (locked_at is null or
  locked_at < '2025-01-01')) order by priority asc, run_at asc limit 1 for update) returning id;
rollback;

-- name: rails/delete-batch
begin;
delete from notifications where (notifications.id) in (select notifications.id from notifications where notifications.read = true order by
  id limit 200);
rollback;

-- name: rails/composite-delete
begin;
delete from follows where (follows.follower_id, follows.followed_id) in (select follows.follower_id, follows.followed_id from follows inner
  join users on users.id = follows.followed_id where users.username = 'member3015');
rollback;

-- name: rails/reset-counters
begin;
update topics set views = (select count(*) from posts where posts.topic_id = topics.id) where exists (select 1 from users where users.id =
  topics.user_id and users.username = 'member40');
rollback;

-- name: rails/union
-- parameters
select 800;
-- run
select topics.id from ((select topics.* from topics where pinned) union (select topics.* from topics where views > 100)) topics where
  topics.user_id = $1;

-- name: rails/array-overlap
select builds.id from builds where labels @> array['linux']::varchar[] and labels && array['pool7', 'pool9']::varchar[];

-- name: prisma/relation-filter
-- parameters
select 'member500', 0;
-- run
select t.id from topics t left join users as j0 on (j0.id) = (t.user_id) where (j0.username = $1 and (j0.id is not null)) offset $2;

-- name: prisma/some
-- parameters
select 1234, 0;
-- run
select u.id from users u where (u.id) in (select t1.user_id from posts as t1 where (t1.topic_id = $1 and t1.user_id is not null)) offset $2;

-- name: prisma/cursor
-- parameters
select 30000, 20, 1;
-- run
select t.id from topics t where t.bumped_at <= (select c.bumped_at from topics c where (c.id) = ($1)) order by t.bumped_at desc limit $2
  offset $3;

-- name: prisma/relation-count
-- parameters
select 777, 1, 0;
-- run
select t.id, coalesce(a.n, 0) from topics t left join (select p.topic_id, count(*) as n from posts p where 1 = 1 group by p.topic_id) as a
  on (t.id = a.topic_id) where t.id = $1 limit $2 offset $3;

-- name: prisma/count
-- parameters
select 'stuck', 0;
-- run
select count(*) from (select b.id from builds b where b.status = $1 offset $2) as sub;

-- name: prisma/compound-keys
-- parameters
select 4, 2, 9009, 1, 30001, 2, 0;
-- run
select p.id from posts p where (p.topic_id, p.number) in (($1, $2), ($3, $4), ($5, $6)) offset $7;

-- name: prisma/lateral-json
-- parameters
select 3, 40;
-- run
select t1.id, x.data from topics as t1 left join lateral (select coalesce(jsonb_agg(d), '[]') as data from (select t4.d from (select
  jsonb_build_object('id', t3.id, 'score', t3.score) as d, t3.number from (select t2.* from posts as t2 where t1.id = t2.topic_id) as t3) as
  t4 order by t4.number limit $1) as t5) as x on true order by t1.id desc limit $2;

-- name: prisma/order-by-relation
-- parameters
select true, 20, 0;
-- run
select p.id from profiles p left join users as o on (o.id) = (p.user_id) where o.active = $1 order by o.username asc limit $2 offset $3;

-- name: prisma/starts-with
-- parameters
select 'member1999%', 10, 0;
-- run
select u.id from users u where u.username::text like $1 order by u.id asc limit $2 offset $3;

-- name: sqlalchemy/joinedload
select anon_1.id, p.id, u.username from (select topics.id, topics.bumped_at from topics where topics.board_id = 3 and topics.deleted_at is
  null order by topics.bumped_at desc limit 20) as anon_1 left outer join (posts as p join users as u on u.id = p.user_id) on anon_1.id =
  p.topic_id order by anon_1.bumped_at desc, p.id;

-- name: sqlalchemy/nested-any
select users.id from users where exists (select 1 from topics where users.id = topics.user_id and (exists (select 1 from topic_tags, tags
  where topics.id = topic_tags.topic_id and tags.id = topic_tags.tag_id and tags.name = 'tag950')));

-- name: sqlalchemy/count-with-joins
select count(*) as count_1 from (select topics.id, users.username, profiles.location from topics left outer join users on users.id =
  topics.user_id left outer join profiles on profiles.user_id = users.id) as anon_1;

-- name: sqlalchemy/polymorphic-union
select pjoin.id, pjoin.type from users join (select id, user_id, 'topic' as type from topics union all select id, user_id, 'post' as type
  from posts) as pjoin on users.id = pjoin.user_id where users.username = 'member7000';

-- name: sqlalchemy/is-false
select users.id from users where users.active is false and users.reset_token is not null;

-- name: sqlalchemy/cte-update
begin;
with next as (select id from builds where status = 'queued' order by run_at limit 5 for update skip locked) update builds set status =
  'running' from next where builds.id = next.id returning builds.id;
rollback;

-- name: sqlalchemy/moving-sum
select max(s), max(c) from (select sum(seconds) over w as s, count(*) over w as c from builds where priority = 1 window w as (order by
  run_at range between interval '2 days' preceding and current row)) as anon_1;

-- name: hibernate/optional
-- parameters
select 17, null, 10;
-- run
select b1_0.id from builds b1_0 where ($1::integer is null or b1_0.project = $1) and ($2::varchar is null or b1_0.status = $2) order by
  b1_0.run_at desc fetch first $3 rows only;

-- name: hibernate/greatest-per-group
-- parameters
select 5, 6;
-- run
select b1_0.id from builds b1_0 where b1_0.project in ($1, $2) and b1_0.run_at = (select max(b2_0.run_at) from builds b2_0 where
  b2_0.project = b1_0.project);

-- name: hibernate/left-chain
-- parameters
select 'Town 777';
-- run
select p1_0.id from posts p1_0 left join topics t1_0 on t1_0.id = p1_0.topic_id left join users u1_0 on u1_0.id = t1_0.user_id left join
  profiles f1_0 on u1_0.id = f1_0.user_id where f1_0.location = $1;

-- name: hibernate/theta-join
-- parameters
select 50;
-- run
select count(*) from topics t1_0, posts p1_0 where t1_0.user_id = $1 and p1_0.created_at between t1_0.bumped_at and t1_0.bumped_at +
  interval '1 hour';

-- name: hibernate/mutual
-- parameters
select 'member5', 'member6';
-- run
select u1_0.id from users u1_0 join follows f1_0 on f1_0.follower_id = u1_0.id or f1_0.followed_id = u1_0.id where u1_0.username in ($1,
  $2);

-- name: efcore/first-per-parent
-- parameters
select 4000;
-- run
select u.id, t0.id from users as u left join (select t.id, t.user_id from (select p.id, p.user_id, row_number() over (partition by p.user_id
  order by p.created_at desc) as row from posts as p) as t where t.row <= 1) as t0 on u.id = t0.user_id where u.id = $1;

-- name: efcore/query-filter
-- parameters
select 20, 40;
-- run
select p.id, t0.title from posts as p inner join (select t.id, t.title from topics as t where t.deleted_at is null) as t0 on p.topic_id =
  t0.id order by p.created_at desc limit $1 offset $2;

-- name: efcore/contains-nullable
-- parameters
select '{2025-01-02,2025-01-03}';
-- run
select b.id from builds as b where b.locked_at = any ($1) or (b.locked_at is null and array_position($1, null) is not null);

-- name: efcore/execute-delete
begin;
delete from topic_tags as x using (select t.id from topics as t where t.assignee_id = 1 or t.user_id = 15000) as t0 where x.topic_id =
  t0.id;
rollback;

-- name: efcore/concat
-- parameters
select 15;
-- run
select u.id from (select t.id, t.bumped_at as at from topics as t union all select p.id, p.created_at as at from posts as p) as u order by
  u.at desc limit $1;

-- name: typeorm/paginate
select distinct d.t_id as ids_t_id from (select t.id as t_id, t.title, x.id as x_id, g.name from topics t left join topic_tags x on
  x.topic_id = t.id left join tags g on g.id = x.tag_id) d order by t_id asc limit 20;

-- name: sequelize/required-include
select t.id, p.id from (select t.id from topics as t where (select topic_id from posts as p where (p.score > 90 and p.topic_id = t.id) limit
  1) is not null order by t.id desc limit 10) as t inner join posts as p on t.id = p.topic_id and p.score > 90 order by t.id desc, p.id;

-- name: ecto/distinct-on
-- parameters
select '{3,4,5}';
-- run
select s0.id from (select distinct on (b0.project) b0.id, b0.project from builds as b0 order by b0.project, b0.run_at desc) as s0 where
  s0.project = any ($1);

-- name: postgrest/embed
-- parameters
select 1000, 0, '{"locale": "de", "team": "t1"}';
-- run
with pgrst_source as (select users.id, row_to_json(p.*)::jsonb as profile from users left join lateral (select f.location from profiles as f
  where f.user_id = users.id limit $1 offset $2) as p on true where users.preferences @> $3 order by users.id limit $1 offset $2) select
  count(t), coalesce(json_agg(t), '[]')::text from (select * from pgrst_source) t;
