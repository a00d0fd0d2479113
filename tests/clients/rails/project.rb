# Connects with ActiveRecord's defaults, migrates, uses the models, and prints the dumped schema and what it read.
require "active_record"
require "json"
require "stringio"

ActiveRecord::Base.establish_connection(
  adapter: "postgresql", host: ARGV[0], port: ARGV[1], username: "ada", database: "duckraft"
)
ActiveRecord::Migration.verbose = false

class CreateBlog < ActiveRecord::Migration[6.1]
  def change
    create_table :authors, comment: "Who writes" do |t|
      t.string :email, null: false, limit: 80, index: { unique: true }
      t.string :name, default: "it's me", comment: "Shown"
      t.decimal :fee, precision: 8, scale: 2, default: "9.5"
      t.boolean :active, default: true, null: false
      t.timestamps
    end
    create_table :articles do |t|
      t.references :author, null: false, foreign_key: { on_delete: :cascade }
      t.string :title, default: "untitled"
      t.text :body
      t.jsonb :meta, default: {}
      t.text :labels, array: true, default: []
      t.integer :scores, array: true, default: [1, 2]
      t.integer :status, default: -1
      t.float :weight, default: 0.5
      t.date :due, default: "2030-01-01"
      t.datetime :seen_at, default: -> { "now()" }
      t.uuid :token, default: -> { "gen_random_uuid()" }
      t.binary :cover
      t.interval :reading_time
    end
    add_index :articles, [:title, :due], order: { title: :desc }, where: "status = 1", name: "live"
  end
end

class RenameArticles < ActiveRecord::Migration[6.1]
  def change
    rename_table :articles, :posts
    rename_column :posts, :body, :content
    add_column :posts, :views, :bigint, default: 0, null: false
    change_column_default :posts, :title, from: "untitled", to: "draft"
    change_column_null :authors, :name, false
    add_index :posts, :views, comment: "Popular"
  end
end

migrations = [CreateBlog.new("CreateBlog", 1), RenameArticles.new("RenameArticles", 2)]
ActiveRecord::Migrator.new(:up, migrations, ActiveRecord::SchemaMigration).migrate

class Author < ActiveRecord::Base
  has_many :posts
end

class Post < ActiveRecord::Base
  belongs_to :author
  attribute :reading_time, :interval
end

ada = Author.create!(email: "ada@example.org")
post = ada.posts.create!(meta: { tags: ["a"] }, labels: ["x", "y z"], reading_time: 1.day + 90.minutes, cover: "\x00\xff".b)
post.with_lock { post.update!(views: 3) }
post = Post.includes(:author).where("meta @> ?", { tags: ["a"] }.to_json).find_by!(title: "draft")
read = post.attributes.slice("title", "meta", "labels", "scores", "status", "weight", "due", "views").merge(
  "reading_time" => post.reading_time.to_i, "cover" => post.cover.bytes, "fee" => post.author.fee.to_s,
  "name" => post.author.name, "counts" => Post.joins(:author).group("authors.email").count
)
ada.destroy!
read["left"] = Post.count

schema = StringIO.new
ActiveRecord::SchemaDumper.dump(ActiveRecord::Base.connection, schema)
puts JSON.generate(read: read, schema: schema.string)
