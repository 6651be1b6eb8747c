"""Two classes, so that --parallel copies the test database."""
from django.contrib.auth.models import Group
from django.test import TestCase, TransactionTestCase


class InATransaction(TestCase):
    def test_insert(self) -> None:
        self.assertEqual(Group.objects.get(pk=Group.objects.create(name="a").pk).name, "a")


class WithCommits(TransactionTestCase):
    def test_insert(self) -> None:
        Group.objects.create(name="b")
        self.assertEqual([g.name for g in Group.objects.iterator()], ["b"])
