import json
from contextlib import closing
from datetime import UTC, datetime
from decimal import Decimal

from django.core.management import call_command
from django.db import IntegrityError, OperationalError, connection, transaction
from django.db.models import Avg, Count, Exists, F, Max, OuterRef, Q, Subquery, Sum, Window
from django.db.models.functions import Lower, Rank, TruncMonth
from django.test import TestCase, TransactionTestCase

from .models import Author, Biography, Book, Tag


def create_books():
    austen, bronte, _ = Author.objects.bulk_create(Author(name=name) for name in ("Austen", "Brontë", "Carroll"))
    return Book.objects.bulk_create([
        Book(title="Emma", author=austen, pages=474, price=12, details={"year": 1815, "formats": ["paper", "audio"]}),
        Book(title="Persuasion", author=austen, pages=250, price=9, details={"year": 1817, "formats": ["paper"]}, in_print=False),
        Book(title="Villette", author=bronte, pages=600, price=Decimal("10.50"), details={"publisher": {"city": "London"}}),
    ])


def titles(*conditions, **lookups):
    return list(Book.objects.filter(*conditions, **lookups).order_by("title").values_list("title", flat=True))


class Queries(TestCase):
    @classmethod
    def setUpTestData(cls):
        cls.emma, cls.persuasion, cls.villette = create_books()

    def test_migrations_match_the_models(self):
        call_command("makemigrations", check=True, dry_run=True)

    def test_foreign_key(self):
        self.assertEqual(titles(author__name__istartswith="aus"), ["Emma", "Persuasion"])
        self.assertEqual(Book.objects.select_related("author").get(title="Villette").author.name, "Brontë")

    def test_explain(self):
        books = Book.objects.filter(pages__gt=300).order_by("pages")
        (query,) = json.loads(books.explain(format="json", analyze=True, verbose=True, buffers=True))
        self.assertEqual((query["Plan"]["Node Type"], query["Plan"]["Actual Rows"]), ("Sort", 2))
        self.assertEqual(query["Plan"]["Plans"][0]["Relation Name"], Book._meta.db_table)
        self.assertRegex(books.explain(), r"^Sort  \(cost=[\d.]+ rows=\d+ width=\d+\)")

    def test_one_to_one(self):
        Biography.objects.create(author=self.emma.author, text="Born in 1775.")
        self.assertEqual(Author.objects.get(biography__isnull=False).name, "Austen")
        with self.assertRaises(IntegrityError):
            Biography.objects.create(author=self.emma.author, text="A second one.")

    def test_many_to_many(self):
        classic, comedy = Tag.objects.bulk_create([Tag(label="classic"), Tag(label="comedy")])
        self.emma.tags.add(classic, comedy)
        self.villette.tags.add(classic)
        self.emma.tags.set([comedy])
        self.assertEqual(titles(tags=classic), ["Villette"])
        self.assertEqual([len(book.tags.all()) for book in Book.objects.order_by("title").prefetch_related("tags")], [1, 0, 1])

    def test_deletion_cascades(self):
        self.emma.tags.create(label="classic")
        self.emma.author.delete()
        self.assertEqual((titles(), Book.tags.through.objects.count()), (["Villette"], 0))

    def test_json_lookups(self):
        self.assertEqual(titles(details__year__gt=1815), ["Persuasion"])
        self.assertEqual(titles(details__contains={"formats": ["audio"]}), ["Emma"])
        self.assertEqual(titles(details__has_key="year"), ["Emma", "Persuasion"])
        self.assertEqual(titles(details__publisher__city="London"), ["Villette"])

    def test_unique_constraint(self):
        with self.assertRaisesMessage(IntegrityError, "book_unique_title"), transaction.atomic():
            Book.objects.create(title="Emma", author=self.emma.author, price=1)
        Book.objects.create(title="Emma", author=self.villette.author, price=1)
        self.assertEqual(titles(title="Emma"), ["Emma", "Emma"])

    def test_check_constraint(self):
        with self.assertRaisesMessage(IntegrityError, "book_price_not_negative"), transaction.atomic():
            Book.objects.update(price=F("price") - 10)
        self.assertEqual(titles(price__gte=9), ["Emma", "Persuasion", "Villette"])

    def test_partial_and_expression_indexes_follow_updates(self):
        self.assertEqual(titles(in_print=True, price__lt=11), ["Villette"])
        Book.objects.update(in_print=~F("in_print"))
        self.assertEqual(titles(in_print=True, price__lt=11), ["Persuasion"])
        Book.objects.filter(title="Emma").update(title="SANDITON")
        self.assertEqual(Book.objects.alias(lower=Lower("title")).get(lower="sanditon"), self.emma)

    def test_aggregation(self):
        totals = Book.objects.aggregate(price=Sum("price"), longest=Max("pages"), mean=Avg("pages", filter=Q(in_print=True)))
        self.assertEqual(totals, {"price": Decimal("31.50"), "longest": 600, "mean": 537})
        counts = Author.objects.annotate(count=Count("books")).order_by("name").values_list("name", "count")
        self.assertEqual(list(counts), [("Austen", 2), ("Brontë", 1), ("Carroll", 0)])

    def test_subqueries_and_windows(self):
        books = Book.objects.filter(author=OuterRef("pk")).order_by("price")
        authors = Author.objects.filter(Exists(books)).annotate(cheapest=Subquery(books.values("title")[:1])).order_by("name")
        self.assertEqual([author.cheapest for author in authors], ["Persuasion", "Villette"])
        longest = Book.objects.annotate(rank=Window(Rank(), partition_by="author", order_by="-pages")).filter(rank=1)
        self.assertCountEqual(longest, [self.emma, self.villette])

    def test_dates_use_the_time_zone(self):
        Book.objects.update(added=datetime(2024, 1, 31, 23, 30, tzinfo=UTC))
        months = Book.objects.values(month=TruncMonth("added")).annotate(count=Count("*"))
        self.assertEqual([(row["month"].month, row["count"]) for row in months], [(2, 3)])

    def test_bulk_writes(self):
        self.emma.pages, self.villette.pages = 1, 2
        Book.objects.bulk_update([self.emma, self.villette], ["pages"])
        Book.objects.bulk_create([Book(title="Persuasion", author=self.emma.author, pages=3, price=1)],
                                 update_conflicts=True, unique_fields=["author", "title"], update_fields=["pages"])
        self.assertEqual(list(Book.objects.order_by("title").values_list("pages", flat=True)), [1, 3, 2])

    def test_iterator_inside_a_transaction(self):
        self.assertEqual([book.title for book in Book.objects.order_by("title").iterator(chunk_size=2)], ["Emma", "Persuasion", "Villette"])


class Transactions(TransactionTestCase):
    def test_foreign_keys_are_checked_at_commit(self):
        with transaction.atomic():
            Book.objects.create(title="Early", author_id=1000, price=1)
            Author.objects.create(id=1000, name="Late")
        with self.assertRaisesMessage(IntegrityError, "foreign key"), transaction.atomic():
            Book.objects.create(title="Orphan", author_id=1001, price=1)
        self.assertEqual(titles(), ["Early"])

    def test_select_for_update_locks_only_the_selected_row(self):
        create_books()
        with closing(connection.copy()) as other, other.cursor() as cursor, transaction.atomic():
            Book.objects.select_related("author").select_for_update(of=["self"]).get(title="Emma")
            cursor.execute("select title from library_book order by title for update skip locked")
            self.assertEqual(cursor.fetchall(), [("Persuasion",), ("Villette",)])
            with self.assertRaises(OperationalError) as caught:
                cursor.execute("select title from library_book for update nowait")
            self.assertEqual(caught.exception.__cause__.sqlstate, "55P03")

    def test_iterator_outside_a_transaction_keeps_its_snapshot(self):
        labels = [f"tag-{number:03}" for number in range(250)]
        Tag.objects.bulk_create(Tag(label=label) for label in labels)
        tags = Tag.objects.order_by("label").iterator(chunk_size=100)
        first = next(tags)
        Tag.objects.all().delete()
        self.assertEqual([tag.label for tag in (first, *tags)], labels)
