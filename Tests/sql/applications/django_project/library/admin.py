from django.contrib import admin

from .models import Author, Book, Tag

admin.site.register([Author, Tag])
admin.site.register(Book, list_display=["title", "author"], list_filter=["tags"], search_fields=["title"], date_hierarchy="added")
