from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("library", "0003_rename_and_remove")]
    operations = [
        migrations.AlterField("Author", "id", models.BigAutoField(primary_key=True, auto_created=True, serialize=False, verbose_name="ID")),
        migrations.AlterField("Author", "name", models.CharField(max_length=100, unique=True)),
        migrations.AlterField("Book", "price", models.DecimalField(max_digits=8, decimal_places=2)),
        migrations.AlterField("Book", "pages", models.IntegerField(null=True)),
        migrations.AlterField("Book", "pages", models.IntegerField(default=0)),
    ]
