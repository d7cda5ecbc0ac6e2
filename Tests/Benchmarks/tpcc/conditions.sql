-- Each query returns the rows that violate a condition. The first twelve have the numbers of clause 3.3.2. A query is one statement
-- and so reads one snapshot, which lets it run beside the transactions. :customers and :delivered_orders are those of the `Scale`.

-- section: 1 a warehouse's payments are those of its districts
select w_id, w_ytd, total from warehouse
left join (select d_w_id, sum(d_ytd) as total from district group by 1) districts on d_w_id = w_id
where w_ytd is distinct from total

-- section: 2 a district's counter follows its last order and its last new order
select d_w_id, d_id, d_next_o_id, last_order, last_new_order from district
left join (select o_w_id, o_d_id, max(o_id) as last_order from orders group by 1, 2) o on (o_w_id, o_d_id) = (d_w_id, d_id)
left join (select no_w_id, no_d_id, max(no_o_id) as last_new_order from new_order group by 1, 2) n on (no_w_id, no_d_id) = (d_w_id, d_id)
where d_next_o_id - 1 is distinct from last_order or d_next_o_id - 1 <> last_new_order

-- section: 3 a district's new orders have no gaps
select no_w_id, no_d_id, min(no_o_id), max(no_o_id), count(*) from new_order group by 1, 2
having max(no_o_id) - min(no_o_id) + 1 <> count(*)

-- section: 4 a district has as many lines as its orders say
select * from (select o_w_id as w, o_d_id as d, sum(o_ol_cnt) as expected from orders group by 1, 2) o
full join (select ol_w_id as w, ol_d_id as d, count(*) as found from order_line group by 1, 2) l using (w, d)
where expected is distinct from found

-- section: 5 an order is new exactly if it has no carrier
select o_w_id, o_d_id, o_id, o_carrier_id from orders
left join new_order on (no_w_id, no_d_id, no_o_id) = (o_w_id, o_d_id, o_id)
where (o_carrier_id is null) <> (no_o_id is not null)

-- section: 6 an order has as many lines as it says
select o_w_id, o_d_id, o_id, o_ol_cnt, found from orders
left join (select ol_w_id, ol_d_id, ol_o_id, count(*) as found from order_line group by 1, 2, 3) l
  on (ol_w_id, ol_d_id, ol_o_id) = (o_w_id, o_d_id, o_id)
where o_ol_cnt is distinct from found

-- section: 7 a line is delivered exactly if its order has a carrier
select ol_w_id, ol_d_id, ol_o_id, ol_number from order_line
join orders on (o_w_id, o_d_id, o_id) = (ol_w_id, ol_d_id, ol_o_id)
where (ol_delivery_d is null) <> (o_carrier_id is null)

-- section: 8 a warehouse's payments are those of its history
select w_id, w_ytd, total from warehouse
left join (select h_w_id, sum(h_amount) as total from history group by 1) h on h_w_id = w_id
where w_ytd is distinct from total

-- section: 9 a district's payments are those of its history
select d_w_id, d_id, d_ytd, total from district
left join (select h_w_id, h_d_id, sum(h_amount) as total from history group by 1, 2) h on (h_w_id, h_d_id) = (d_w_id, d_id)
where d_ytd is distinct from total

-- section: 10 a customer's balance is the delivered amount minus the payments in the history
select c_w_id, c_d_id, c_id, c_balance, delivered, paid from customer
left join (select o_w_id, o_d_id, o_c_id, sum(ol_amount) as delivered from orders
  join order_line on (ol_w_id, ol_d_id, ol_o_id) = (o_w_id, o_d_id, o_id) where ol_delivery_d is not null group by 1, 2, 3) o
  on (o_w_id, o_d_id, o_c_id) = (c_w_id, c_d_id, c_id)
left join (select h_c_w_id, h_c_d_id, h_c_id, sum(h_amount) as paid from history group by 1, 2, 3) h
  on (h_c_w_id, h_c_d_id, h_c_id) = (c_w_id, c_d_id, c_id)
where c_balance is distinct from coalesce(delivered, 0) - paid

-- section: 11 a district's orders are either new or delivered
-- The specification's difference of 2,100 holds only until the first delivery, so the later deliveries are added to it.
select * from (select o_w_id as w, o_d_id as d, count(*) as entered from orders group by 1, 2) o
left join (select no_w_id as w, no_d_id as d, count(*) as waiting from new_order group by 1, 2) n using (w, d)
left join (select c_w_id as w, c_d_id as d, sum(c_delivery_cnt) as deliveries from customer group by 1, 2) c using (w, d)
where entered - coalesce(waiting, 0) is distinct from :delivered_orders + deliveries

-- section: 12 a customer's balance and payments add up to the delivered amount
select c_w_id, c_d_id, c_id, c_balance, c_ytd_payment, delivered from customer
left join (select o_w_id, o_d_id, o_c_id, sum(ol_amount) as delivered from orders
  join order_line on (ol_w_id, ol_d_id, ol_o_id) = (o_w_id, o_d_id, o_id) where ol_delivery_d is not null group by 1, 2, 3) o
  on (o_w_id, o_d_id, o_c_id) = (c_w_id, c_d_id, c_id)
where c_balance + c_ytd_payment <> coalesce(delivered, 0)

-- section: 13 the stock has supplied exactly the lines that were entered after the load
-- The specification has no condition on stock, which is the only table that a new-order changes in another warehouse.
select s_w_id, s_i_id, s_ytd, s_order_cnt, s_remote_cnt, quantity, lines, remote from stock
left join (select ol_supply_w_id, ol_i_id, sum(ol_quantity) as quantity, count(*) as lines,
    count(*) filter (where ol_supply_w_id <> ol_w_id) as remote from order_line where ol_o_id > :customers group by 1, 2) l
  on (ol_supply_w_id, ol_i_id) = (s_w_id, s_i_id)
where (s_ytd, s_order_cnt, s_remote_cnt) <> (coalesce(quantity, 0), coalesce(lines, 0), coalesce(remote, 0)) or s_quantity not between 10 and 100
