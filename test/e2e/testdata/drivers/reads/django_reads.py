"""A Django application that knows of one database. Each write is read at once by another thread, which has another connection."""
import datetime
import os
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

import django
from django.apps import AppConfig
from django.conf import settings


class Shop(AppConfig):
    name: str = "__main__"
    label: str = "shop"


settings.configure(
    INSTALLED_APPS=["__main__.Shop"],
    USE_TZ=True,
    TIME_ZONE="Europe/Rome",
    DEFAULT_AUTO_FIELD="django.db.models.AutoField",
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}},
)
django.setup()

from django.core.paginator import Paginator
from django.db import connection, models, transaction
from django.db.models import Count, Exists, F, OuterRef, Q, Sum, Window
from django.db.models.functions import Now, Rank, TruncMonth


class Customer(models.Model):
    name = models.CharField(max_length=40)
    version = models.IntegerField(default=0)
    profile = models.JSONField(default=dict)


class Order(models.Model):
    customer = models.ForeignKey(Customer, models.CASCADE, related_name="orders")
    total = models.DecimalField(max_digits=9, decimal_places=2)
    placed = models.DateTimeField()

    class Meta:
        ordering = ["id"]


def read(key: int) -> list[object]:
    """Twelve statements that a standby can answer."""
    customers, orders = Customer.objects.order_by("id"), Order.objects.all()
    return [
        Customer.objects.get(pk=key).version,
        orders.count(),
        customers.filter(name__icontains="r_1", profile__tier__in=[0, 1]).exists(),
        orders.filter(placed__lt=Now(), placed__year=2020).aggregate(Sum("total")),
        list(customers.annotate(n=Count("orders", filter=Q(orders__total__gt=5))).values_list("name", "n"))[-2:],
        [(o.customer.name, o.placed.isoformat()) for o in orders.select_related("customer").reverse()[:1]],
        [len(c.orders.all()) for c in customers.filter(pk__gte=key).prefetch_related("orders")],
        [(m.isoformat(), n) for m, n in orders.annotate(m=TruncMonth("placed")).order_by("m").values_list("m").annotate(n=Count("id"))][-1:],
        list(orders.annotate(r=Window(Rank(), order_by=F("total").desc())).values_list("r", flat=True))[:2],
        [c.pk for c in Paginator(customers.filter(Exists(orders.filter(customer=OuterRef("pk")))), 3).page(1)],
    ]


def main() -> None:
    with connection.schema_editor() as editor:
        editor.create_model(Customer)
        editor.create_model(Order)
    with open(os.environ["GATE"]) as gate:  # See readsOnStandby.
        gate.read()
    with ThreadPoolExecutor(1) as other:
        for i in range(20):
            customer = Customer.objects.create(name=f"customer_{i}", profile={"tier": i % 3})
            with transaction.atomic():
                locked = Customer.objects.select_for_update().get(pk=customer.pk)
                locked.orders.create(total=Decimal(i) + Decimal("0.50"), placed=datetime.datetime(2020, 1 + i % 12, 1, tzinfo=datetime.timezone.utc))
                Customer.objects.filter(pk=customer.pk).update(version=F("version") + i)
            print(other.submit(read, customer.pk).result())
    with connection.schema_editor() as editor:
        editor.delete_model(Order)
        editor.delete_model(Customer)


main()
