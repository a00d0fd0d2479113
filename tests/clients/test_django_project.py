"""With the documented settings, Django migrates a small project and stores parent and child rows."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

from tests.clients.programs import Server, environment, package

_PAGE = Path(__file__).parents[2] / "docs" / "postgresql.md"

_SETTINGS = """
import os
from shown import *

DATABASES["default"]["HOST"], DATABASES["default"]["PORT"] = os.environ["SERVER"].split()
INSTALLED_APPS = ["django.contrib.contenttypes", "django.contrib.auth", "library"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
USE_TZ = True
"""

_MODELS = """
from django.db import models


class Author(models.Model):
    name = models.CharField(max_length=50, unique=True)
    settings = models.JSONField(default=dict)
    active = models.BooleanField(default=True)


class Book(models.Model):
    author = models.ForeignKey(Author, on_delete=models.CASCADE, related_name="books")
    title = models.CharField(max_length=100)
    price = models.DecimalField(max_digits=8, decimal_places=2, default=0)
    added = models.DateTimeField(null=True)
"""

_FIRST = """
from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True
    operations = [
        migrations.CreateModel("Author", [
            ("id", models.BigAutoField(primary_key=True)),
            ("name", models.CharField(max_length=50, unique=True)),
            ("settings", models.JSONField(default=dict)),
        ]),
        migrations.CreateModel("Book", [
            ("id", models.BigAutoField(primary_key=True)),
            ("author", models.ForeignKey("library.author", models.CASCADE, related_name="books")),
            ("name", models.TextField()),
            ("price", models.DecimalField(max_digits=8, decimal_places=2, default=0)),
        ]),
    ]
"""

_SECOND = """
from django.db import migrations, models


def fill(apps, editor):
    apps.get_model("library", "Author").objects.create(name="made by a migration")


class Migration(migrations.Migration):
    dependencies = [("library", "0001_initial")]
    operations = [
        migrations.AddField("Author", "active", models.BooleanField(default=True)),
        migrations.AddField("Book", "added", models.DateTimeField(null=True)),
        migrations.RenameField("Book", "name", "title"),
        migrations.AlterField("Book", "title", models.CharField(max_length=100)),
        migrations.AddIndex("Book", models.Index(fields=["price"], name="by_price")),
        migrations.RunPython(fill, migrations.RunPython.noop),
    ]
"""

_PROGRAM = """
import django

django.setup()
from django.core.management import call_command
from django.db import transaction
from django.db.models import Count, Sum
from django.utils import timezone
from library.models import Author, Book

call_command("migrate", run_syncdb=True, verbosity=0)
assert Author.objects.get().active is True
with transaction.atomic():
    authors = Author.objects.bulk_create([Author(name=f"a{n}", settings={"n": n}) for n in range(20)])
    Book.objects.bulk_create(
        Book(author=one, title=f"{one.name}/{n}", price="1.50", added=timezone.now())
        for one in authors
        for n in range(3)
    )
books = list(Book.objects.select_related("author"))
assert len(books) == 60
assert all(book.title.startswith(f"{book.author.name}/") for book in books)
totals = Author.objects.annotate(count=Count("books"), total=Sum("books__price")).order_by("name")
print(totals.values_list("name", "count", "total")[0], Author.objects.get(name="a7").settings)
print(Author.objects.get(name="a1").delete()[0], Author.objects.get_or_create(name="new")[1])
"""


def test_a_project_migrates_and_works(server: Server, tmp_path: Path) -> None:
    package("django")
    shown = re.findall(r"```python\n(.*?)```", _PAGE.read_text(), re.DOTALL)
    settings = next(block for block in shown if "DATABASES" in block)
    for name, text in {
        "shown.py": settings,
        "settings.py": _SETTINGS,
        "library/__init__.py": "",
        "library/models.py": _MODELS,
        "library/migrations/__init__.py": "",
        "library/migrations/0001_initial.py": _FIRST,
        "library/migrations/0002_more.py": _SECOND,
        "program.py": _PROGRAM,
    }.items():
        path = tmp_path / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    done = subprocess.run(
        [sys.executable, "program.py"],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        timeout=120,
        env={**environment(), "DJANGO_SETTINGS_MODULE": "settings", "SERVER": f"{server.host} {server.port}"},
    )
    assert done.returncode == 0, done.stderr
    assert done.stdout.splitlines() == ["('a0', 3, Decimal('4.50')) {'n': 7}", "4 True"]
