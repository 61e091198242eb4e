# SPDX-License-Identifier: Apache-2.0
"""Each try of `run` has a fresh unit of work, or fails clearly, in SQLAlchemy and in Django."""
import contextlib
import functools

import pytest
from django.db import models
from sqlalchemy import JSON, Column, ForeignKey, Integer, Table, func
from sqlalchemy.orm import Session, declarative_base, relationship

import txcoord
from python_calls import DEADLOCK, LATE, SESSIONS, ids, credit, in_ways, open_bank, transfer
from transfer_sqlalchemy import Payee, Payer

Base = declarative_base()
labels = Table("basket_label", Base.metadata, Column("basket", ForeignKey("basket.id")),
               Column("label", ForeignKey("label.id")))


class Label(Base):
    __tablename__ = "label"
    id = Column(Integer, primary_key=True)


class Line(Base):
    __tablename__ = "line"
    id = Column(Integer, primary_key=True)
    basket_id = Column("basket", ForeignKey("basket.id"))
    basket = relationship("Basket", back_populates="lines")


class Basket(Base):
    __tablename__ = "basket"
    id = Column(Integer, primary_key=True)
    total = Column(Integer)
    notes = Column(JSON)
    lines = relationship(Line, back_populates="basket")
    labels = relationship(Label, secondary=labels)


@pytest.fixture(scope="module")
def cluster():
    with open_bank() as cluster:
        cluster.postgres.psql("-c", """
            CREATE TABLE basket (id serial PRIMARY KEY, total int, notes jsonb, at timestamptz);
            CREATE TABLE line (id serial PRIMARY KEY, basket int REFERENCES basket);
            CREATE TABLE label (id serial PRIMARY KEY); CREATE TABLE basket_label (basket int, label int);
            GRANT ALL ON basket, line, label, basket_label, basket_id_seq, line_id_seq, label_id_seq TO app""")
        yield cluster


@pytest.fixture(autouse=True)
def no_baskets(cluster):
    cluster.postgres.psql("-c", "DELETE FROM basket_label; DELETE FROM line; DELETE FROM basket")


def totals(bench):
    return [int(total) for total, in bench.cluster.postgres.rows("SELECT total FROM basket ORDER BY id")]


def deadlocking_once(work):
    """The first try flushes, and then fails."""
    def once(call):
        result = work(call)
        if call.session is not None:
            call.session.flush()
        call.pg.execute(statements.pop())
        return result

    statements = ["SELECT 1", DEADLOCK]
    return once


def refused(reason):
    return pytest.raises(txcoord.Error, match=reason)


# --- SQLAlchemy


@contextlib.contextmanager
def session_of(bench):
    bench.way.binds = {Payer: 0, Payee: 1, Base: 0}
    with contextlib.closing(bench.way.new_session(expire_on_commit=False)) as session:
        yield session


def detached(bench, *keys):
    with session_of(bench) as other:
        return [other.get(*key) for key in keys]


def move(payer, payee):
    payer.bal -= 5
    payee.bal += 5


@in_ways(SESSIONS)
def test_each_try_reads_the_objects_of_its_session_again(bench):
    with session_of(bench) as session:
        with session.begin():
            payer, payee = session.get(Payer, 1), session.get(Payee, 1)
        bench.way.run(transfer(1))
        bench.way.run_in(session, lambda call: move(payer, payee))
        bench.way.run_in(session, deadlocking_once(lambda call: move(payer, payee)))
        assert bench.way.run_in(session, lambda call: vars(payer).keys() - {"_sa_instance_state"}) == {"id"}
    assert bench.moved() == {1: 11}


@in_ways(SESSIONS)
def test_a_detached_object_is_read_again_or_refused(bench):
    def adds_first(call):
        call.session.add_all(both)
        move(*both)

    def changes_first(method, call):
        move(*both)
        for one in both:
            getattr(call.session, method)(one)

    both = detached(bench, (Payer, 1), (Payee, 1))
    bench.way.run(transfer(1))
    bench.way.run(deadlocking_once(adds_first))

    for method, reason in ("add", "while it had no session"), ("merge", "count twice"):
        both = detached(bench, (Payer, 1), (Payee, 1))
        with refused(reason):
            bench.way.run(deadlocking_once(functools.partial(changes_first, method)))

    move(*(both := detached(bench, (Payer, 1), (Payee, 1))))
    bench.way.run(deadlocking_once(lambda call: [call.session.merge(one) for one in both]))
    assert bench.moved() == {1: 11}


@in_ways(SESSIONS)
def test_a_later_try_cannot_take_the_change_of_a_detached_object_for_done(bench):
    def pays(call):
        if payer.bal == before:
            sets(call)

    def sets(call):
        payer.bal = before - 1
        call.session.merge(payer)
        credit(call, 1)

    payer, = detached(bench, (Payer, 1))
    before = payer.bal
    with refused("rolled back"):
        bench.way.run(deadlocking_once(pays))
    bench.way.run(deadlocking_once(sets))
    assert bench.moved() == {1: 1}


@in_ways(SESSIONS)
def test_a_change_of_the_object_of_another_session_is_refused(bench):
    def swallows(call):
        call.session.get(Payee, 1).bal += 5
        with refused("another session"):
            payer.bal -= 5

    with session_of(bench), Session(bench.way.engines[0], expire_on_commit=False) as other:
        with other.begin():
            payer = other.get(Payer, 1)
        with pytest.raises(txcoord.RolledBack, match="another session"):
            bench.way.run(swallows)
        other.commit()
    assert bench.moved() == {}


@in_ways(SESSIONS)
def test_a_new_object_from_outside_is_inserted_as_in_the_first_try(bench):
    def adds(call):
        call.session.add(basket)
        basket.total += 5

    basket = Basket(total=1, notes={"a": [1]}, lines=[Line(), Line()], labels=[Label()])
    with session_of(bench):
        bench.way.run(deadlocking_once(adds))
        bench.way.run(deadlocking_once(lambda call, same=Basket(total=func.abs(-7)): call.session.add(same)))
    assert totals(bench) == [6, 7]
    children = "SELECT count(*) FROM basket, {} WHERE basket = basket.id"
    for table, count in ("line", 2), ("basket_label", 1):
        assert int(bench.cluster.postgres.rows(children.format(table))[0][0]) == count


@in_ways(SESSIONS)
def test_a_new_object_that_each_try_changes_again_is_refused(bench):
    def changes(change, call):
        change()
        call.session.add(basket)

    def adds_first(change, call):
        call.session.add(basket)
        change()

    for work, change in [(changes, lambda: setattr(basket, "total", basket.total + 5)),
                         (adds_first, lambda: basket.notes.append(1)),
                         (adds_first, lambda: basket.lines.append(Line()))]:
        basket = Basket(total=1, notes=[])
        with session_of(bench), refused("count twice"):
            bench.way.run(deadlocking_once(functools.partial(work, change)))
    assert totals(bench) == []


@in_ways(SESSIONS)
def test_a_call_that_runs_again_alone_has_a_fresh_unit_of_work(bench):
    def adds(call):
        call.session.add(basket)
        basket.total += 5
        return call.tx

    basket = Basket(total=1)
    with session_of(bench):
        assert ids(bench.batch(adds, lambda call: call.pg.execute(LATE))) == [0, txcoord.RolledBack]
    assert bench.runs == [2, 2] and totals(bench) == [6]


# --- Django


@functools.cache
def define_models():
    """They need the settings."""
    class Cart(models.Model):
        total = models.IntegerField()
        notes = models.JSONField(default=list)
        at = models.DateTimeField(auto_now=True)

        class Meta:
            app_label, db_table = "tries", "basket"

    class CartLine(models.Model):
        cart = models.ForeignKey(Cart, models.DO_NOTHING, db_column="basket")

        class Meta:
            app_label, db_table = "tries", "line"

    return Cart, CartLine


def model():
    return define_models()[0]


def add(cart):
    cart.total += 5


@in_ways(["django"])
def test_a_later_try_of_django_refuses_an_instance_with_the_changes_of_both(bench):
    def fails_before_saving(call):
        add(cart)
        call.pg.execute(statements.pop())
        cart.save()

    statements = ["SELECT 1", DEADLOCK]
    works = [fails_before_saving, *map(deadlocking_once, [
        lambda call: (add(cart), cart.save()), lambda call: (cart.notes.append(1), cart.save(update_fields=["notes"])),
        lambda call: (add(cart), model().objects.bulk_update([cart], ["total"])),
        lambda call: (cart.refresh_from_db(fields=["notes"]), add(cart), cart.save())])]
    for work in works:
        cart = model().objects.create(total=1)
        with refused("changes of both tries"):
            bench.way.run(work)
    assert totals(bench) == [1] * len(works)


@in_ways(["django"])
def test_a_later_try_of_django_cannot_take_the_work_of_an_earlier_one_for_done(bench):
    def pays(cart):
        if cart.total == 1:
            add(cart)
            cart.save()

    def keeps_its_own(call):
        kept.append(model().objects.get(pk=cart.pk))
        pays(kept[-1])

    cart, kept = model().objects.create(total=1), []
    with refused("rolled back"):
        bench.way.run(deadlocking_once(lambda call: pays(cart)))
    assert totals(bench) == [1]
    bench.way.run(deadlocking_once(keeps_its_own))
    assert totals(bench) == [6]

    cart = model().objects.create(total=1)
    bench.way.run(deadlocking_once(lambda call: (cart.refresh_from_db(), pays(cart))))
    assert totals(bench) == [6, 6]


@in_ways(["django"])
def test_a_later_try_of_django_saves_what_is_fresh_or_the_same(bench):
    def loads(call):
        add(own := model().objects.get(pk=cart.pk))
        own.save()

    def saves_twice(call):
        cart.save()
        add(cart)
        cart.save()

    works = [loads, saves_twice, lambda call: (cart.refresh_from_db(), add(cart), cart.save()),
             lambda call: (cart.refresh_from_db(fields=["total"]), add(cart), cart.save(update_fields=["total"])),
             lambda call: (setattr(cart, "total", 6), cart.save()),
             lambda call: (setattr(cart, "total", models.F("total") + 5), cart.save())]
    for work in works:
        cart = model().objects.create(total=1)
        bench.way.run(deadlocking_once(work))

    new, many = model()(total=6), [model()(total=6), model()(total=6)]
    line = define_models()[1](cart=new)
    bench.way.run(deadlocking_once(lambda call: (new.save(), line.save(), model().objects.bulk_create(many))))
    assert line.cart_id == new.pk
    assert totals(bench) == [6] * (len(works) + 3)
