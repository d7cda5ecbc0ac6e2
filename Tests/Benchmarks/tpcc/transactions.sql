-- The transactions of TPC-C as scripts of pgbench. terminals.py expands the macros:
--
--   REPEAT(n, section)    the section n times, with {n} replaced by 1 to n
--   INCLUDE(section)      the section once
--   LEAST(n, expression)  the smallest value of the expression, with {n} replaced by 1 to n
--
-- The writing transactions run at read committed, and lock every row that they change before they use its values. They cannot
-- deadlock. A new-order locks its district, and then stock in the order of items and suppliers. A payment locks its warehouse, its
-- district and one customer. A delivery goes through the districts of one warehouse in order.

-- section: terminal
\set w case when :has_home then 1 + (:server + :servers * :client_id) % :warehouses else random(1, :warehouses) end
\set d random(1, 10)

-- section: random customer
\set c 1 + ((random(0, :customer_mask) | random(1, :customers)) + :customer_shift) % :customers

-- section: customer by number or name
\if random(1, 100) <= 60
  \set name ((random(0, :name_mask) | random(0, :last_names - 1)) + :name_shift) % :last_names
  select (array_agg(c_id order by c_first))[(count(*) + 1) / 2] as c from customer
    where c_w_id = :c_w and c_d_id = :c_d and c_last = last_name(:name) \gset
\else
  INCLUDE(random customer)
\endif

-- section: new-order
\set has_unused_item false
INCLUDE(enter order)

-- section: rejected new-order
\set has_unused_item true
INCLUDE(enter order)

-- section: enter order
INCLUDE(terminal)
INCLUDE(random customer)
\set lines random(5, 15)
\set all_local 1
REPEAT(15, choose line)
\set key 0
\set is_valid true
begin;
select w_tax from warehouse where w_id = :w \gset
update district set d_next_o_id = d_next_o_id + 1 where d_w_id = :w and d_id = :d returning d_next_o_id - 1 as o, d_tax \gset
select c_discount, c_last, c_credit from customer where c_w_id = :w and c_d_id = :d and c_id = :c \gset
insert into orders values (:w, :d, :o, :c, localtimestamp, null, :lines, :all_local);
insert into new_order values (:w, :d, :o);
REPEAT(15, enter line)
\if :is_valid
  commit;
\else
  rollback;
\endif

-- section: choose line
-- pgbench has no arrays and cannot sort. So a line's item, supplier and position are packed into one number, and `enter line`
-- takes the smallest one that it has not used.
\if {n} <= :lines
  \set i 1 + ((random(0, :item_mask) | random(1, :items)) + :item_shift) % :items
  \if :has_unused_item and {n} = :lines
    \set i :items + 1
  \endif
  \set supplier :w
  \if :warehouses > 1 and random(1, 100) = 1
    \set supplier 1 + (:w + random(0, :warehouses - 2)) % :warehouses
    \set all_local 0
  \endif
  \set key_{n} (:i * :warehouses + :supplier - 1) * 16 + {n}
\else
  \set key_{n} 0
\endif

-- section: enter line
\if {n} <= :lines
  \set line {n}
  \set key LEAST(15, case when :key_{n} > :key then :key_{n} else 1 << 62 end)
  \set i :key / 16 / :warehouses
  \set supplier 1 + :key / 16 % :warehouses
  \set is_remote case when :supplier = :w then 0 else 1 end
  \set quantity random(1, 10)
  \set i_id 0
  select i_id, i_price, i_name, i_data from item where i_id = :i \aset
  \if :i_id = 0
    \set is_valid false
  \else
    update stock set s_quantity = s_quantity - :quantity + case when s_quantity - :quantity >= 10 then 0 else 91 end,
        s_ytd = s_ytd + :quantity, s_order_cnt = s_order_cnt + 1, s_remote_cnt = s_remote_cnt + :is_remote
      where s_w_id = :supplier and s_i_id = :i
      returning s_quantity, s_data, case :d::integer when 1 then s_dist_01 when 2 then s_dist_02 when 3 then s_dist_03
        when 4 then s_dist_04 when 5 then s_dist_05 when 6 then s_dist_06 when 7 then s_dist_07 when 8 then s_dist_08
        when 9 then s_dist_09 else s_dist_10 end as dist_info \gset
    insert into order_line values (:w, :d, :o, :line, :i, :supplier, null, :quantity, :quantity::integer * :i_price::numeric, :dist_info);
  \endif
\endif

-- section: payment
INCLUDE(terminal)
\set c_w :w
\set c_d :d
\if :warehouses > 1 and random(1, 100) > 85
  \set c_w 1 + (:w + random(0, :warehouses - 2)) % :warehouses
  \set c_d random(1, 10)
\endif
\set cents random(100, 500000)
begin;
update warehouse set w_ytd = w_ytd + :cents * 0.01 where w_id = :w returning w_name, w_street_1, w_street_2, w_city, w_state, w_zip \gset
update district set d_ytd = d_ytd + :cents * 0.01 where d_w_id = :w and d_id = :d
  returning d_name, d_street_1, d_street_2, d_city, d_state, d_zip \gset
INCLUDE(customer by number or name)
update customer set c_balance = c_balance - :cents * 0.01, c_ytd_payment = c_ytd_payment + :cents * 0.01, c_payment_cnt = c_payment_cnt + 1
  where c_w_id = :c_w and c_d_id = :c_d and c_id = :c
  returning c_first, c_middle, c_last, c_street_1, c_street_2, c_city, c_state, c_zip, c_phone, c_since, c_credit_lim, c_discount,
    c_balance, c_credit = 'BC' as has_bad_credit \gset
\if :has_bad_credit
  update customer set c_data = left(concat_ws(' ', c_id, c_d_id, c_w_id, :d::integer, :w::integer, :cents * 0.01, c_data), 500)
    where c_w_id = :c_w and c_d_id = :c_d and c_id = :c returning left(c_data, 200) as c_data \gset
\endif
insert into history values (:w, :d, :c_w, :c_d, :c, localtimestamp, :cents * 0.01, :w_name::text || '    ' || :d_name::text);
commit;

-- section: order-status
INCLUDE(terminal)
\set c_w :w
\set c_d :d
begin isolation level repeatable read read only;
INCLUDE(customer by number or name)
select c_balance, c_first, c_middle, c_last from customer where c_w_id = :w and c_d_id = :d and c_id = :c \gset
select o_id as o, o_entry_d, o_carrier_id from orders where o_w_id = :w and o_d_id = :d and o_c_id = :c order by o_id desc limit 1 \gset
select ol_i_id, ol_supply_w_id, ol_quantity, ol_amount, ol_delivery_d from order_line where ol_w_id = :w and ol_d_id = :d and ol_o_id = :o;
commit;

-- section: delivery
INCLUDE(terminal)
\set carrier random(1, 10)
begin;
REPEAT(10, deliver in district)
commit;

-- section: deliver in district
\set d {n}
\set o 0
select no_o_id as o from new_order where no_w_id = :w and no_d_id = :d order by no_o_id limit 1 for update \aset
\if :o > 0
  delete from new_order where no_w_id = :w and no_d_id = :d and no_o_id = :o;
  update orders set o_carrier_id = :carrier where o_w_id = :w and o_d_id = :d and o_id = :o returning o_c_id as c \gset
  with delivered as (
    update order_line set ol_delivery_d = localtimestamp where ol_w_id = :w and ol_d_id = :d and ol_o_id = :o returning ol_amount)
  select sum(ol_amount) as amount from delivered \gset
  update customer set c_balance = c_balance + :amount, c_delivery_cnt = c_delivery_cnt + 1 where c_w_id = :w and c_d_id = :d and c_id = :c;
\endif

-- section: stock-level
INCLUDE(terminal)
\set threshold random(10, 20)
begin read only;
select d_next_o_id as o from district where d_w_id = :w and d_id = :d \gset
select count(distinct s_i_id) as low_stock from order_line join stock on s_i_id = ol_i_id
  where ol_w_id = :w and ol_d_id = :d and ol_o_id >= :o - 20 and ol_o_id < :o and s_w_id = :w and s_quantity < :threshold \gset
commit;
