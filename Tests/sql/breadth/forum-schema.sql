-- A forum with a CI service attached, with the tables and indexes that Rails, Django and Prisma would create.
-- It runs on PostgreSQL, and FileStore gets its dump.
select setseed(0.25);
create function pg_temp.skewed(n integer) returns integer volatile language sql as 'select 1 + floor(n * random() ^ 2)::int';

create table users (
  id integer primary key, username varchar(60) not null unique, email varchar(254) not null, admin boolean not null, active boolean not null,
  reset_token varchar(64), last_seen_at timestamp, preferences jsonb not null);
insert into users select g, 'member' || g, 'm' || g || '@forum.test', g % 2500 = 1, g % 400 > 0, case when g % 300 = 0 then md5(g::text) end,
    case when g % 9 > 0 then timestamp '2025-01-01' + random() * interval '300 days' end,
    jsonb_build_object('locale', (array['en', 'de', 'fr'])[1 + g % 3], 'digest', jsonb_build_object('days', g % 30), 'team', 't' || g % 3000)
  from generate_series(1, 20000) g;

create table profiles (id integer primary key, user_id integer not null unique, location text, website text);
insert into profiles select 20001 - g, g, 'Town ' || g % 800, 'site' || g from generate_series(1, 20000) g where g % 10 > 0;

create table boards (id integer primary key, slug varchar(50) not null unique, restricted boolean not null);
insert into boards select g, 'board-' || g, g % 10 = 0 from generate_series(1, 60) g;

create table topics (
  id bigint primary key, board_id integer not null, user_id integer not null, assignee_id integer, title varchar(255) not null,
  pinned boolean not null, views integer not null, bumped_at timestamp not null, deleted_at timestamp);
insert into topics select g, pg_temp.skewed(60), pg_temp.skewed(20000), case when g % 7 = 0 then pg_temp.skewed(20000) end, 'Topic ' || md5(g::text),
    g % 2000 = 0, pg_temp.skewed(5000), timestamp '2024-01-01' + g * interval '20 minutes' + random() * interval '3 days',
    case when g % 500 = 3 then timestamp '2025-08-01' end
  from generate_series(1, 40000) g;

create table posts (
  id bigint primary key, topic_id bigint not null, number integer not null, user_id integer not null, score integer not null,
  body text not null, created_at timestamp not null, unique (topic_id, number));
insert into posts select row_number() over (order by t, n), t, n, pg_temp.skewed(20000), pg_temp.skewed(100), repeat(md5(t || '/' || n), 3),
    timestamp '2024-01-01' + t * interval '20 minutes' + n * interval '61 seconds'
  from generate_series(1, 40000) t, generate_series(1, 1 + t % 5) n;

create table tags (id integer primary key, name varchar(100) not null unique);
insert into tags select g, 'tag' || g from generate_series(1, 2000) g;
create table topic_tags (id bigint primary key, topic_id bigint not null, tag_id integer not null, unique (topic_id, tag_id));
insert into topic_tags select 2 * t + n, t, 1000 * n + pg_temp.skewed(1000) from generate_series(1, 40000) t, generate_series(0, 1) n;

create table follows (follower_id integer, followed_id integer, primary key (follower_id, followed_id));
insert into follows select u, 1 + (u * 13 + n * 3001) % 20000 from generate_series(1, 10000) u, generate_series(1, 5) n;

create table notifications (
  id bigint primary key, user_id integer not null, subject_type varchar(30) not null, subject_id bigint not null, read boolean not null,
  created_at timestamp not null);
insert into notifications select g, pg_temp.skewed(20000), (array['Post', 'Topic', 'User'])[1 + g % 3], 1 + g * 7 % 20000, g < 76000,
  timestamp '2025-01-01' + g * interval '5 minutes' from generate_series(1, 80000) g;

create table builds (
  id uuid primary key, project integer not null, status varchar(20) not null, priority integer not null, run_at timestamp not null,
  locked_at timestamp, seconds numeric(8, 2), labels varchar[] not null);
insert into builds select md5('b' || g)::uuid, g % 400, case when g > 49800 then 'queued' when g % 700 = 0 then 'stuck' else 'passed' end, g % 4,
    timestamp '2025-01-01' + g * interval '3 minutes', case when g <= 49800 then timestamp '2025-01-01' + g * interval '3 minutes' end,
    random() * 900, array['linux', 'pool' || g % 1500]
  from generate_series(1, 50000) g;

create index on users (upper(email::text));
create index on users (reset_token);
create index on users (active);
create index on users (id) where admin;
create index on users (last_seen_at);
create index on users using gin (preferences);
create index on profiles (location);
create index on topics (board_id, bumped_at desc) where deleted_at is null;
create index on topics (bumped_at);
create index on topics (user_id);
create index on topics (assignee_id);
create index on topics (deleted_at);
create index on posts (user_id, created_at);
create index on posts (created_at);
create index on topic_tags (tag_id);
create index on follows (followed_id);
create index on notifications (user_id, id);
create index on notifications (subject_type, subject_id);
create index on notifications (user_id) where not read;
create index on builds (status);
create index on builds (project, run_at);
create index on builds (priority, run_at);
create index on builds (locked_at);
create index on builds using gin (labels);

alter table topics add foreign key (board_id) references boards, add foreign key (user_id) references users;
alter table posts add foreign key (topic_id) references topics on delete cascade, add foreign key (user_id) references users;
alter table topic_tags add foreign key (topic_id) references topics on delete cascade, add foreign key (tag_id) references tags;
