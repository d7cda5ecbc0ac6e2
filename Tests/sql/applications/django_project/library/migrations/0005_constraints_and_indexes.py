from django.db import migrations, models
from django.db.models import Q
from django.db.models.functions import Lower


class Migration(migrations.Migration):
    dependencies = [("library", "0004_alter_fields")]
    operations = [
        migrations.AddConstraint("Book", models.UniqueConstraint(fields=["author", "title"], name="book_unique_title")),
        migrations.AddConstraint("Book", models.CheckConstraint(condition=Q(price__gte=0), name="book_price_not_negative")),
        migrations.AddIndex("Book", models.Index(fields=["price"], condition=Q(in_print=True), name="book_price_in_print")),
        migrations.AddIndex("Book", models.Index(Lower("title"), name="book_title")),
        migrations.RenameIndex("Book", new_name="book_lower_title", old_name="book_title"),
    ]
