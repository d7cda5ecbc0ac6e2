from django.db import migrations, models


class Migration(migrations.Migration):
    operations = [
        migrations.CreateModel("Author", [
            ("id", models.AutoField(primary_key=True)),
            ("name", models.CharField(max_length=50)),
            ("fax", models.CharField(max_length=20, null=True, db_index=True)),
        ]),
        migrations.CreateModel("Book", [
            ("id", models.BigAutoField(primary_key=True, auto_created=True, serialize=False, verbose_name="ID")),
            ("name", models.CharField(max_length=200)),
            ("pages", models.CharField(max_length=10, null=True)),
            ("price", models.IntegerField()),
            ("author", models.ForeignKey("library.Author", models.CASCADE, related_name="books")),
        ]),
    ]
