# Migrates a database with Active Record, and does an application's basic work. Connects with libpq's environment variables.
require "active_record"
require "stringio"
require "tmpdir"

def check(actual, expected)
  raise "expected #{expected.inspect}, got #{actual.inspect}" unless expected === actual
end

def check_raises(error)
  yield
rescue error
  nil
else
  raise "expected #{error}"
end

MIGRATIONS = {
  "1_create_library.rb" => <<~RUBY,
    class CreateLibrary < ActiveRecord::Migration[6.1]
      def change
        create_table :authors, comment: "Writers" do |t|
          t.string :name, null: false, limit: 80, index: { unique: true }
          t.timestamps
        end
        create_table :books do |t|
          t.references :author, foreign_key: { on_delete: :cascade }
          t.text :title
          t.decimal :price, precision: 8, scale: 2, default: 0
          t.jsonb :details, default: {}
          t.string :tags, array: true, default: []
          t.interval :loan
          t.uuid :code, default: -> { "gen_random_uuid()" }
          t.integer :lock_version, default: 0
        end
      end
    end
  RUBY
  "2_extend_books.rb" => <<~RUBY
    class ExtendBooks < ActiveRecord::Migration[6.1]
      def change
        add_column :books, :in_print, :boolean, default: true, null: false
        rename_column :books, :title, :name
        add_index :books, "lower(name)", name: "books_by_name", where: "in_print"
      end
    end
  RUBY
}.freeze

class Author < ActiveRecord::Base
  has_many :books
  validates :name, uniqueness: { case_sensitive: false }
end

class Book < ActiveRecord::Base
  belongs_to :author
  attribute :loan, :interval
end

def work
  author = Author.create!(name: "Ada")
  check(Author.new(name: "ADA").valid?, false)
  check_raises(ActiveRecord::RecordNotUnique) { Author.new(name: "Ada").save!(validate: false) }
  book = author.books.create!(name: "Notes", price: "9.5", details: { "pages" => 66 }, tags: %w[a b], loan: 2.days + 3.hours).reload
  check([book.price, book.details, book.tags, book.loan, book.in_print], [9.5, { "pages" => 66 }, %w[a b], 2.days + 3.hours, true])
  check(book.code, /\A\h{8}-/)
  check_raises(ActiveRecord::InvalidForeignKey) { Book.create!(author_id: 99) }

  Book.transaction do
    book.lock!.update!(price: 12)
    Book.transaction(requires_new: true) do
      Book.delete_all
      raise ActiveRecord::Rollback
    end
  end
  check(Author.joins(:books).group("authors.name").sum(:price), { "Ada" => 12 })
  Author.upsert_all([{ name: "Ada", created_at: Time.now, updated_at: Time.now }], unique_by: :name)
  check(Author.includes(:books).map { |found| found.books.size }, [1])
  check(Book.connection.reset_pk_sequence!("authors"), Integer)
  author.delete
  check(Book.count, 0)
end

def check_schema
  schema = ActiveRecord::SchemaDumper.dump(ActiveRecord::Base.connection, StringIO.new).string
  [
    'create_table "authors", comment: "Writers"', 't.string "name", limit: 80, null: false',
    't.decimal "price", precision: 8, scale: 2, default: "0.0"', 't.string "tags", default: [], array: true',
    't.index "lower(name)", name: "books_by_name", where: "in_print"', 'add_foreign_key "books", "authors", on_delete: :cascade'
  ].each { |line| check(schema, /#{Regexp.escape(line)}/) }
end

ActiveRecord::Base.establish_connection(adapter: "postgresql", database: ENV.fetch("PGDATABASE"))
ActiveRecord::Migration.verbose = false
Dir.mktmpdir do |directory|
  MIGRATIONS.each { |name, text| File.write(File.join(directory, name), text) }
  migrations = ActiveRecord::MigrationContext.new(directory, ActiveRecord::SchemaMigration)
  migrations.migrate
  check(migrations.current_version, 2)
  work
  check_schema
  migrations.migrate(0)
  check(ActiveRecord::Base.connection.tables.sort, %w[ar_internal_metadata schema_migrations])
end
