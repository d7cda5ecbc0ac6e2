from django.db import migrations, models
from django.db.models.functions import Now


class Migration(migrations.Migration):
    dependencies = [("library", "0001_initial")]
    operations = [
        migrations.CreateModel("Keyword", [
            ("id", models.BigAutoField(primary_key=True, auto_created=True, serialize=False, verbose_name="ID")),
            ("label", models.SlugField(unique=True)),
        ]),
        migrations.CreateModel("Biography", [
            ("id", models.BigAutoField(primary_key=True, auto_created=True, serialize=False, verbose_name="ID")),
            ("text", models.TextField(db_comment="Written by the publisher")),
            ("author", models.OneToOneField("library.Author", models.CASCADE)),
        ]),
        migrations.AddField("Book", "tags", models.ManyToManyField("library.Keyword", blank=True)),
        migrations.AddField("Book", "details", models.JSONField(default=dict, blank=True)),
        migrations.AddField("Book", "in_print", models.BooleanField(default=True)),
        migrations.AddField("Book", "added", models.DateTimeField(db_default=Now(), editable=False)),
    ]
