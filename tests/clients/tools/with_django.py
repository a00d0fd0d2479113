"""A `django-admin startproject` project has an application with four related models."""

from __future__ import annotations

import sys
from functools import partial

from tests.clients.programs import package

from .place import Place, Steps

_MODELS = """
from django.conf import settings
from django.db import models


class Author(models.Model):
    name = models.CharField(max_length=50, unique=True)
    profile = models.JSONField(default=dict, blank=True)


class Tag(models.Model):
    slug = models.SlugField(unique=True)


class Book(models.Model):
    author = models.ForeignKey(Author, on_delete=models.CASCADE, related_name="books")
    tags = models.ManyToManyField(Tag, blank=True)
    title = models.CharField(max_length=100)
    price = models.DecimalField(max_digits=8, decimal_places=2, default=0)
    # more of a book

    class Meta:
        unique_together = [("author", "title")]


class Review(models.Model):
    book = models.ForeignKey(Book, on_delete=models.CASCADE, related_name="reviews")
    user = models.ForeignKey(settings.AUTH_USER_MODEL, null=True, on_delete=models.SET_NULL)
    stars = models.PositiveSmallIntegerField()
    written = models.DateTimeField(auto_now_add=True)
"""

_MORE_OF_A_BOOK = """isbn = models.CharField(max_length=13, null=True, blank=True, unique=True)
    in_print = models.BooleanField(default=True)
    editor = models.ForeignKey(Author, null=True, blank=True, on_delete=models.SET_NULL, related_name="+")"""

_ADMIN = """
from django.contrib import admin

from .models import Author, Book, Review, Tag

admin.site.register([Author, Tag])
admin.site.register(Book, search_fields=["title", "author__name"], list_filter=["tags"])
admin.site.register(Review, date_hierarchy="written")
"""

_FILL = """
author = Author.objects.create(name="Ada")
Review.objects.create(book=Book.objects.create(author=author, title="Notes"), stars=5)
"""

_BROWSE = """
from django.test import Client

User.objects.create_superuser("root", password="secret")
client = Client(headers={"host": "localhost"})


def post(path, **data):
    assert client.post(f"/admin/{path}/", data).status_code == 302, path


post("login", username="root", password="secret")
post("shop/tag/add", slug="maths")
post("shop/author/add", name="Bob", profile='{"born": 1900}')
bob, tag = Author.objects.get(name="Bob").pk, Tag.objects.get().pk
post("shop/book/add", author=bob, title="Sums", price="9.50", tags=[tag])
book = Book.objects.get(title="Sums").pk
post(f"shop/book/{book}/change", author=bob, title="More sums", price="10", tags=[tag], isbn="1")
assert b"already exists" in client.post("/admin/shop/author/add/", {"name": "Bob"}).content
for path in ("", "auth/user/", "auth/user/1/change/", "shop/review/", f"shop/book/{book}/history/"):
    assert client.get(f"/admin/{path}").status_code == 200, path
assert b"1 result" in client.get(f"/admin/shop/book/?q=bob&tags__id__exact={tag}&_facets=1").content
post(f"shop/author/{bob}/delete", post="yes")
"""

_TESTS = """
from decimal import Decimal

from django.contrib.auth.models import User
from django.db import IntegrityError, transaction
from django.db.models import Avg, Count, Exists, F, OuterRef, Sum
from django.test import TestCase, TransactionTestCase

from .models import Author, Book, Review, Tag


class Queries(TestCase):
    fixtures = ["tags"]

    @classmethod
    def setUpTestData(cls):
        cls.ada = Author.objects.create(name="Ada", profile={"born": 1815, "fields": ["maths", "music"]})
        cls.bob = Author.objects.create(name="Bob", profile={"died": None})
        cls.books = Book.objects.bulk_create(Book(author=cls.ada, title=f"b{n}", price=n) for n in range(4))
        cls.user = User.objects.create(username="reader")
        Review.objects.bulk_create(Review(book=cls.books[0], user=cls.user, stars=n) for n in (2, 5))

    def test_aggregates(self):
        authors = Author.objects.annotate(n=Count("books"), total=Sum("books__price")).order_by("name")
        self.assertEqual([(one.name, one.n, one.total) for one in authors], [("Ada", 4, 6), ("Bob", 0, None)])
        best = Book.objects.select_related("author").annotate(stars=Avg("reviews__stars")).get(stars__gt=3)
        self.assertEqual((best.author.name, best.stars), ("Ada", 3.5))
        self.assertEqual(authors.filter(n__gt=0).count(), 1)
        self.assertEqual(Author.objects.get(~Exists(Book.objects.filter(author=OuterRef("pk")))), self.bob)

    def test_json(self):
        for lookup in (
            {"profile__contains": {"fields": ["music"]}},
            {"profile__has_key": "born"},
            {"profile__has_keys": ["born", "fields"]},
            {"profile__has_any_keys": ["born", "height"]},
            {"profile__born": 1815},
            {"profile__born__gt": 900},
            {"profile__fields__0": "maths"},
            {"profile__fields__contains": ["maths"]},
            {"profile": {"fields": ["maths", "music"], "born": 1815}},
        ):
            with self.subTest(lookup):
                self.assertEqual(Author.objects.get(**lookup), self.ada)
        self.assertEqual(Author.objects.get(profile__contained_by={"died": None, "x": 1}), self.bob)

    def test_changes(self):
        self.books[1].tags.set([Tag.objects.get(), Tag.objects.create(slug="new")])
        self.assertEqual(sorted(self.books[1].tags.values_list("pk", flat=True)), [7, 8])
        Book.objects.update(price=F("price") + Decimal("0.5"))
        self.assertFalse(Author.objects.update_or_create(name="Bob", defaults={"profile": {}})[1])
        Author.objects.bulk_create([Author(name="Bob"), Author(name="Cy")], ignore_conflicts=True)
        self.assertEqual((Author.objects.count(), Book.objects.aggregate(n=Sum("price"))["n"]), (3, 8))
        self.user.delete()
        self.assertEqual(Review.objects.filter(user=None).count(), 2)
        self.assertEqual(self.ada.delete()[0], 9)

    def test_constraints(self):
        for wrong in (Author(name="Ada"), Book(author=self.ada, title="b0"), Review(book=self.books[0], stars=-1)):
            with self.assertRaises(IntegrityError), transaction.atomic():
                wrong.save()


class Commits(TransactionTestCase):
    reset_sequences = True

    def test_a_missing_parent_is_found_at_the_commit(self):
        with self.assertRaises(IntegrityError), transaction.atomic():
            Book.objects.create(author_id=99, title="orphan")
        self.assertFalse(Book.objects.exists())

    def test_a_queue(self):
        self.assertEqual(Tag.objects.create(slug="first").pk, 1)
        with transaction.atomic():
            self.assertEqual(Tag.objects.select_for_update(skip_locked=True).first().slug, "first")
"""


def run(place: Place) -> Steps:
    """Create the project in an empty directory, and finish by running its own tests."""
    package("django")
    manage = partial(place.run, sys.executable, "manage.py")
    place.run(sys.executable, "-m", "django", "startproject", "site_of_shop", ".")
    manage("startapp", "shop")
    database = {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": place.database,
        "USER": place.user,
        "HOST": place.host,
        "PORT": place.port,
        "OPTIONS": {"options": place.options},
    }
    with (place.folder / "site_of_shop/settings.py").open("a") as settings:
        settings.write(f"DATABASES = {{'default': {database!r}}}\nINSTALLED_APPS += ['shop']\n")
    fixture = '[{"model": "shop.tag", "pk": 7, "fields": {"slug": "old"}}]'
    place.write({"shop/models.py": _MODELS, "shop/admin.py": _ADMIN, "shop/tests.py": _TESTS})
    place.write({"shop/fixtures/tags.json": fixture})
    assert "Create model Review" in manage("makemigrations")
    yield "makemigrations"
    assert "Applying shop.0001_initial... OK" in manage("migrate")
    yield "migrate"
    assert "No migrations to apply" in manage("migrate")
    manage("shell", "-c", _FILL)
    yield "migrate again"
    changed = _MODELS.replace("# more of a book", _MORE_OF_A_BOOK).replace("max_length=50", "max_length=80")
    place.write({"shop/models.py": changed})
    manage("makemigrations")
    manage("migrate")
    assert place.rows("SELECT title, isbn, in_print FROM shop_book") == [("Notes", None, True)]
    yield "migrate a change"
    manage("shell", "-c", _BROWSE)
    assert place.rows("SELECT count(*) FROM django_admin_log") == [(5,)]
    yield "admin"
    assert "Ran 6 tests" in manage("test")
    assert place.rows("SELECT name FROM shop_author") == [("Ada",)]
    assert place.rows("SELECT datname FROM pg_database WHERE datname LIKE 'test%'") == []
    yield "test"
    manage("migrate", "shop", "zero")
    assert place.rows("SELECT relname FROM pg_class WHERE relname LIKE 'shop%'") == []
    yield "migrate back"
