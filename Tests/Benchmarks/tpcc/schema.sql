-- The schema of TPC-C. The loader either removes the PARTITION BY clauses or adds the partitions.

-- section: tables
create table item (
  i_id integer primary key, i_im_id integer, i_name varchar(24), i_price numeric(5, 2), i_data varchar(50)
);
create table warehouse (
  w_id integer primary key, w_name varchar(10),
  w_street_1 varchar(20), w_street_2 varchar(20), w_city varchar(20), w_state char(2), w_zip char(9),
  w_tax numeric(4, 4), w_ytd numeric(12, 2)
) partition by range (w_id);
create table district (
  d_w_id integer, d_id integer, d_name varchar(10),
  d_street_1 varchar(20), d_street_2 varchar(20), d_city varchar(20), d_state char(2), d_zip char(9),
  d_tax numeric(4, 4), d_ytd numeric(12, 2), d_next_o_id integer,
  primary key (d_w_id, d_id)
) partition by range (d_w_id);
create table customer (
  c_w_id integer, c_d_id integer, c_id integer, c_first varchar(16), c_middle char(2), c_last varchar(16),
  c_street_1 varchar(20), c_street_2 varchar(20), c_city varchar(20), c_state char(2), c_zip char(9), c_phone char(16),
  c_since timestamp, c_credit char(2), c_credit_lim numeric(12, 2), c_discount numeric(4, 4), c_balance numeric(12, 2),
  c_ytd_payment numeric(12, 2), c_payment_cnt integer, c_delivery_cnt integer, c_data varchar(500),
  primary key (c_w_id, c_d_id, c_id)
) partition by range (c_w_id);
create table history (
  h_w_id integer, h_d_id integer, h_c_w_id integer, h_c_d_id integer, h_c_id integer,
  h_date timestamp, h_amount numeric(6, 2), h_data varchar(24)
) partition by range (h_w_id);
create table stock (
  s_w_id integer, s_i_id integer, s_quantity integer,
  s_dist_01 char(24), s_dist_02 char(24), s_dist_03 char(24), s_dist_04 char(24), s_dist_05 char(24),
  s_dist_06 char(24), s_dist_07 char(24), s_dist_08 char(24), s_dist_09 char(24), s_dist_10 char(24),
  s_ytd integer, s_order_cnt integer, s_remote_cnt integer, s_data varchar(50),
  primary key (s_w_id, s_i_id)
) partition by range (s_w_id);
create table orders (
  o_w_id integer, o_d_id integer, o_id integer, o_c_id integer, o_entry_d timestamp, o_carrier_id integer, o_ol_cnt integer,
  o_all_local integer,
  primary key (o_w_id, o_d_id, o_id)
) partition by range (o_w_id);
create table new_order (
  no_w_id integer, no_d_id integer, no_o_id integer,
  primary key (no_w_id, no_d_id, no_o_id)
) partition by range (no_w_id);
create table order_line (
  ol_w_id integer, ol_d_id integer, ol_o_id integer, ol_number integer, ol_i_id integer, ol_supply_w_id integer,
  ol_delivery_d timestamp, ol_quantity integer, ol_amount numeric(6, 2), ol_dist_info char(24),
  primary key (ol_w_id, ol_d_id, ol_o_id, ol_number)
) partition by range (ol_w_id);
create index customer_by_name on customer (c_w_id, c_d_id, c_last, c_first);
create index orders_by_customer on orders (o_w_id, o_d_id, o_c_id, o_id);

-- pgbench cannot compute with strings, so the server spells the name of a number from 0 to 999 (clause 4.3.2.3).
create function syllable(digit integer) returns text language sql immutable
  return (array['BAR', 'OUGHT', 'ABLE', 'PRI', 'PRES', 'ESE', 'ANTI', 'CALLY', 'ATION', 'EING'])[digit + 1];
create function last_name(number integer) returns text language sql immutable
  return syllable(number / 100) || syllable(number / 10 % 10) || syllable(number % 10);

-- section: after the rows
analyze item, warehouse, district, customer, history, stock, orders, new_order, order_line;
alter table district add foreign key (d_w_id) references warehouse;
alter table customer add foreign key (c_w_id, c_d_id) references district;
alter table history add foreign key (h_w_id, h_d_id) references district, add foreign key (h_c_w_id, h_c_d_id, h_c_id) references customer;
alter table stock add foreign key (s_w_id) references warehouse, add foreign key (s_i_id) references item;
alter table orders add foreign key (o_w_id, o_d_id, o_c_id) references customer;
alter table new_order add foreign key (no_w_id, no_d_id, no_o_id) references orders;
alter table order_line add foreign key (ol_w_id, ol_d_id, ol_o_id) references orders, add foreign key (ol_supply_w_id, ol_i_id) references stock;
