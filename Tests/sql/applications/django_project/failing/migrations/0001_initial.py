"""Changes the schema and the data, and then fails because an author has two books."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("library", "0005_constraints_and_indexes")]
    operations = [
        migrations.CreateModel("Review", [("id", models.BigAutoField(primary_key=True)), ("text", models.TextField())]),
        migrations.RunSQL([
            "alter table library_book add column stock integer not null default 5",
            "alter table library_book rename column title to heading",
            "alter table library_book alter column pages type bigint",
            "alter table library_book drop column details",
            "alter table library_tag rename to library_label",
            "drop index book_price_in_print",
            "drop table library_biography",
            "update library_book set price = price + stock",
            "set constraints all immediate",
            "alter table library_book add constraint one_book_per_author unique (author_id)",
        ]),
    ]
