"""Django's PostgreSQL backend runs its applications' migrations, and stores related objects."""

from __future__ import annotations

import os
import subprocess
import sys

from tests.clients.programs import DATABASE, USER, Server, package

PROGRAM = """
import os
import django
from django.conf import settings
from django.core.management import call_command

place = {"NAME": os.environ["NAME"], "USER": os.environ["USER"], "HOST": os.environ["HOST"], "PORT": os.environ["PORT"]}
settings.configure(
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", **place}},
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes", "django.contrib.sessions"],
    USE_TZ=True,
)
django.setup()
from django.contrib.auth.models import Group, Permission, User
from django.db import IntegrityError, connection, transaction

with connection.cursor() as cursor:
    for table in connection.introspection.table_names(cursor):
        if table.startswith(("auth_", "django_")):
            cursor.execute(f'DROP TABLE "{table}" CASCADE')
call_command("migrate", verbosity=0)
ada = User.objects.create_user("ada", "ada@x.org", "secret")
ada.groups.add(Group.objects.create(name="staff"))
ada.user_permissions.add(*Permission.objects.all()[:3])
ada.email = "ada@y.org"
ada.save()
with transaction.atomic():
    connection.check_constraints()
for wrong in (lambda: User.objects.create(username="ada"), lambda: Permission.objects.create(content_type_id=99)):
    try:
        with transaction.atomic():
            wrong()
        connection.check_constraints()
    except IntegrityError as error:
        print(error.__cause__.diag.constraint_name)
print(ada.delete()[0], User.objects.count())
call_command("flush", interactive=False, verbosity=0)
print(Group.objects.create(name="new").pk)
"""


def test_migrations_and_objects(server: Server) -> None:
    package("django")
    package("psycopg")
    environment = {
        **os.environ,
        "NAME": DATABASE,
        "USER": USER,
        "HOST": server.host,
        "PORT": str(server.port),
    }
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM],
        env=environment,
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    assert done.stdout.split() == [
        "auth_user_username_key",
        "auth_permission_content_type_id_2f476e4b_fk_django_co",
        *("5", "0", "1"),
    ]
