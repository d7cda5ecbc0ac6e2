from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [("library", "0002_add_fields")]
    operations = [
        migrations.RenameField("Book", "name", "title"),
        migrations.RenameModel("Keyword", "Tag"),
        migrations.RemoveField("Author", "fax"),
    ]
