"""`load` restores the objects of its default. test_pytorch.py has those of PyTorch."""

import collections
import dataclasses
import pickle
import random
import threading
import types

import numpy
import pytest
from synkti import checkpoint
from synkti.checkpoint import Batches, generators, load, save


class Counter:
    def __init__(self):
        self.count, self.history, self.lock, self.scale = 0, [], threading.Lock(), lambda x: 2 * x
        self.loads = 0

    def state_dict(self):
        return {"count": self.count}

    def load_state_dict(self, state):
        self.count, self.loads = state["count"], self.loads + 1


class Plain(Counter):
    def __init__(self):
        self.count = self.loads = 0


@dataclasses.dataclass
class Run:
    counter: Counter
    step: int = 0


def test_an_object_gets_its_state_and_its_attributes(restart):
    counter = load(Counter())
    counter.count, counter.best = 3, 0.5
    counter.history.append(1)
    counter.file = open(__file__)
    del counter.scale
    save(counter)
    counter.file.close()
    restart()
    new = Counter()
    history, lock = new.history, new.lock
    assert load(new) is new
    assert (new.count, new.best, history, new.loads) == (3, 0.5, [1], 1)
    assert new.lock is lock and not hasattr(new, "scale") and not hasattr(new, "file")


def test_the_containers_that_the_program_keeps_are_restored_too(restart):
    state = load({"run": Run(Counter()), "step": 0})
    state["step"] = state["run"].step = state["run"].counter.count = 4
    save(state)
    restart()
    state = {"run": (run := Run(Counter())), "step": 0}
    load(state)
    assert (state["step"], run.step, run.counter.count) == (4, 4, 4)


def test_an_object_that_was_not_passed_to_load_is_a_copy(restart):
    _, best = load((first := Plain(), first))
    best = Plain()
    first.count, best.count = 2, 1
    save((first, best))
    restart()
    current, best = load((new := Plain(), new))
    assert (current is new, current.count, best.count) == (True, 2, 1)


def test_what_has_no_state_dict_must_still_be_picklable(restart):
    state = load((Plain(), (step for step in range(3))))
    with pytest.raises(TypeError, match="generator"):
        save(state)


def test_a_load_without_the_default_gives_copies(restart):
    counter, rng = load((Plain(), numpy.random.default_rng(1)), key=1)
    counter.count = 5
    save((counter, rng), key=1)
    copy, other = load(key=1)
    assert (copy is counter, copy.count, other.random()) == (False, 5, rng.random())
    save(load(Counter(), key=2), key=2)
    with pytest.raises(RuntimeError, match="Pass the same objects to load"):
        load(key=2)


def test_another_class_is_an_error(restart):
    save(load((0, Plain())))
    restart()
    with pytest.raises(RuntimeError, match=r"value\[1\]: the class is Counter, but was Plain"):
        load((0, Counter()))


def test_a_plain_pickle_leaves_a_template_alone(restart, project):
    old = Plain()
    old.count = 7
    (project / "synkti-state.pickle").write_bytes(pickle.dumps((3, old)))
    step, counter = load((0, template := Plain()))
    assert (step, counter.count, template.count) == (3, 7, 0)


class Agent(dict):
    """Its `load_state_dict` does more than restore, and notes where to go on."""

    def __init__(self, settings):
        self.online, self.target, self.skips, self.seen, self.settings = 0, -1, 0, collections.deque(), settings

    def state_dict(self):
        return self.online, list(self.seen)

    def load_state_dict(self, state):
        self.online = self.target = self.skips = state[0]
        self.seen.extend(state[1])


def test_what_the_program_has_changed_outlasts_the_side_effects_of_a_load(restart):
    for step in range(1, 4):
        restart()
        agent = load(Agent(settings := types.SimpleNamespace(rate=0)))
        assert (agent.online, agent.skips, settings.rate, len(agent), len(agent.seen)) == (step - 1,) * 5
        assert agent.target == (7 if step > 1 else -1) and agent.settings is settings
        agent.online, agent.target, agent[step], settings.rate = step, 7, None, step
        agent.seen.append(step)
        save(agent)


class Tap:
    calls = 0

    def hook(self):
        self.calls += 1


def test_a_hook_stays_a_method_of_the_programs_object(restart):
    for calls in (1, 2):
        restart()
        counter, tap = Plain(), Tap()
        counter.hooks = {0: tap.hook}
        load(counter).hooks[0]()
        assert tap.calls == calls
        save(counter)


def test_a_save_refuses_what_a_resume_would_lose(restart):
    counter = load((0, Plain()))[1]
    with pytest.raises(RuntimeError, match=r"object in value\[1\].*Save the object itself"):
        save((1, counter.state_dict()))
    for _ in Batches([1]):
        with pytest.raises(RuntimeError, match="Add the Batches"):
            save((1, counter))
    counter.scale = lambda x: x
    with pytest.raises(RuntimeError, match="<lambda> into value.1. after load"):
        save((1, counter))


def test_a_plain_value_stays_a_plain_pickle(restart, project):
    save(load((1, ["a"], numpy.ones(1))))
    assert pickle.loads((project / "synkti-state.pickle").read_bytes())[:2] == (1, ["a"])


def test_the_best_model_under_another_key_does_not_replace_the_current_one(restart):
    def start():
        model = load(Plain())
        return model, load(model, key="best")

    model, _ = start()
    for model.count, key in [(1, "best"), (2, None)]:
        save(model, key=key)
    for _ in range(2):
        restart()
        model, best = start()
        assert (model.count, best.count) == (2, 1)
        save(model)


def test_stages_share_one_model(restart):
    model = Plain()
    for stage in (1, 2):
        load(model, key=stage)
        model.count = stage
        save(model, key=stage)
    restart()
    model = Plain()
    assert [(load(model, key=stage) is model, model.count) for stage in (1, 2)] == [(True, 1), (True, 2)]


def draw(own):
    return [random.random(), numpy.random.rand(), own[0].random(), own[1].rand(), own[2].spawn(1)[0].random()]


def test_generators_go_on_only_if_the_program_passes_them(restart):
    def fresh():
        return [random.Random(0), numpy.random.RandomState(0), numpy.random.default_rng(0)]

    own, _ = load((fresh(), generators), key=1)
    draw(own)
    save((own, generators), key=1)
    expected = draw(own)
    restart()
    load((own := fresh(), generators), key=1)
    assert draw(own) == expected
    load((own := fresh(), None), key=1)
    assert [one == other for one, other in zip(draw(own), expected, strict=True)] == [False, False, True, True, True]


class Sampler:
    def __init__(self):
        self.order = [0, 1, 2, 3]


class Shuffled:
    def __init__(self):
        self.rng, self.sampler = random.Random(0), Sampler()

    def __iter__(self):
        random.shuffle(self.sampler.order)
        return ((index, random.random(), self.rng.random()) for index in self.sampler.order)


@pytest.mark.parametrize("stop", range(1, 9))
def test_batches_go_on_within_an_epoch(restart, stop):
    def train(key, stop=None):
        random.seed(0)
        first, seen, batches, _ = load((0, [], Batches(Shuffled()), generators), key=key)
        for epoch in range(first, 2):
            next(iter(batches))
            for index, batch in batches:
                seen.append((index, batch, random.random()))
                if len(seen) == stop:
                    return save((epoch, seen, batches, generators), key=key)
        return seen

    plain = train("plain")
    train("stopped", stop)
    restart()
    assert train("stopped") == plain


def test_batches_must_be_passed_to_load(restart):
    with pytest.raises(TypeError, match="pass it to load"):
        checkpoint.save(Batches([1]))
