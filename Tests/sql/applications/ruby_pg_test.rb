# Checks the type maps of Ruby's pg, which it builds from pg_type and pg_proc. Connects with libpq's environment variables.
require "date"
require "pg"

def check(actual, expected)
  raise "expected #{expected.inspect}, got #{actual.inspect}" unless actual.eql?(expected)
end

connection = PG.connect
connection.type_map_for_results = PG::BasicTypeMapForResults.new(connection)
connection.type_map_for_queries = PG::BasicTypeMapForQueries.new(connection)

row = connection.exec(<<~SQL).values.first
  select 1, 2.5::float8, true, date '2024-02-29', array[1, null, 3], array['a', 'b c'], '{"k": [1]}'::jsonb, '\\x00ff'::bytea
SQL
check(row, [1, 2.5, true, Date.new(2024, 2, 29), [1, nil, 3], ["a", "b c"], { "k" => [1] }, "\x00\xff".b])
check(connection.exec_params("select $1 + 1, $2, not $3", [41, [1, 2], true]).values, [[42, [1, 2], false]])
check(connection.exec_params("select 7::int8, 'x'::text", [], 1).values, [[7, "x"]])
