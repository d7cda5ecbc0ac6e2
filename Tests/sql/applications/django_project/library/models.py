from django.db import models
from django.db.models import Q
from django.db.models.functions import Lower, Now


class Author(models.Model):
    name = models.CharField(max_length=100, unique=True)


class Biography(models.Model):
    author = models.OneToOneField(Author, models.CASCADE)
    text = models.TextField(db_comment="Written by the publisher")


class Tag(models.Model):
    label = models.SlugField(unique=True)


class Book(models.Model):
    title = models.CharField(max_length=200)
    author = models.ForeignKey(Author, models.CASCADE, related_name="books")
    tags = models.ManyToManyField(Tag, blank=True)
    pages = models.IntegerField(default=0)
    price = models.DecimalField(max_digits=8, decimal_places=2)
    details = models.JSONField(default=dict, blank=True)
    in_print = models.BooleanField(default=True)
    added = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["author", "title"], name="book_unique_title"),
            models.CheckConstraint(condition=Q(price__gte=0), name="book_price_not_negative"),
        ]
        indexes = [
            models.Index(fields=["price"], condition=Q(in_print=True), name="book_price_in_print"),
            models.Index(Lower("title"), name="book_lower_title"),
        ]
