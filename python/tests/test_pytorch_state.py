"""`load` restores the objects of PyTorch in place. PyTorch is large, so only the checks of a release install it."""

import copy
import gc
import pickle
import weakref

import pytest
from synkti.checkpoint import Batches, generators, load, save

torch = pytest.importorskip("torch")
nn = torch.nn
DEVICE = "cuda" if torch.cuda.is_available() else "cpu"


def network():
    return nn.Sequential(nn.Linear(4, 4), nn.BatchNorm1d(4), nn.Dropout(), nn.Linear(4, 4)).to(DEVICE)


def adam(model):
    return torch.optim.Adam([one for one in model.parameters() if one.requires_grad], lr=0.1)


def learn(model, optimizer):
    optimizer.zero_grad()
    inputs = torch.randn(8, 4, device=DEVICE, dtype=next(model.parameters()).dtype)
    model(inputs).square().mean().backward()
    optimizer.step()


# Each training builds its objects, and yields them. It then gets those that `load` has returned, and yields its step.
def compiled():
    model = network()
    fast, optimizer = torch.compile(model, backend="eager"), adam(model)
    schedule = torch.optim.lr_scheduler.LambdaLR(optimizer, lambda step: 0.5**step)
    yield model, fast, optimizer, schedule
    yield lambda _: (learn(fast, optimizer), schedule.step())


def chained_schedules():
    model = network()
    optimizer, schedulers = adam(model), torch.optim.lr_scheduler
    parts = [schedulers.LinearLR(optimizer, total_iters=2), schedulers.CosineAnnealingLR(optimizer, 5)]
    schedule = schedulers.SequentialLR(optimizer, parts, [2])
    yield model, optimizer, schedule
    yield lambda _: (learn(model, optimizer), schedule.step())


def parametrized_and_hooked():
    model = nn.Sequential(nn.utils.parametrizations.spectral_norm(nn.Linear(4, 4))).to(DEVICE)
    model.register_forward_hook(lambda _, __, output: 2 * output)
    optimizer = adam(model)
    yield model, optimizer
    model.compile(backend="eager")
    yield lambda _: learn(model, optimizer)


def changing():
    model = network()
    model[0].requires_grad_(False)
    model.tied = nn.Identity()
    optimizer = adam(model)
    yield model, optimizer

    def step(number):
        if number == 1:
            model[0].requires_grad_(True)
            optimizer.add_param_group({"params": model[0].parameters(), "lr": 0.01})
            model[1].eval()
            model[2].p = 0.1
            model.add_module("grown", nn.Linear(4, 4).to(DEVICE))
            optimizer.add_param_group({"params": model.grown.parameters()})
            prune.l1_unstructured(model[3], "weight", 0.5)
        learn(model, optimizer)

    from torch.nn.utils import prune

    yield step


def converted_after_load():
    model = network().cpu()
    optimizer = adam(model)
    yield model, optimizer
    model.to(DEVICE, torch.float64)
    yield lambda _: learn(model, optimizer)


def lazy():
    model = nn.Sequential(nn.LazyLinear(4, device=DEVICE))
    optimizer = adam(model)
    yield model, optimizer
    yield lambda _: learn(model, optimizer)


def accumulating():
    model, scaler = network(), torch.amp.GradScaler(DEVICE, growth_interval=1)
    optimizer = adam(model)
    yield model, optimizer, scaler

    def step(number):
        scaler.scale(model(torch.randn(8, 4, device=DEVICE)).square().mean()).backward()
        if number % 2 == 1:
            scaler.step(optimizer)
            scaler.update()
            optimizer.zero_grad()

    yield step


def averaged():
    model = network()
    average, optimizer = torch.optim.swa_utils.AveragedModel(model, avg_fn=lambda a, b, _: (a + b) / 2), adam(model)
    yield average, model, optimizer
    yield lambda _: (learn(model, optimizer), average.update_parameters(model))


def recurrent():
    model = nn.GRU(4, 4).to(DEVICE)
    model.register_forward_hook(lambda _, __, output: output[0])
    optimizer = adam(model)
    yield model, optimizer
    yield lambda _: learn(model, optimizer)


def only_the_optimizer():
    model = nn.Linear(4, 4).to(DEVICE)
    optimizer = torch.optim.SGD(model.parameters(), lr=0.1, momentum=0.9)
    yield (optimizer,)
    yield lambda _: learn(model, optimizer)


TRAININGS = [
    *(compiled, chained_schedules, parametrized_and_hooked, changing, converted_after_load, lazy, accumulating),
    *(averaged, recurrent, only_the_optimizer),
]


@pytest.mark.parametrize("training", TRAININGS)
def test_a_training_ends_as_its_plain_run(restart, project, training):
    def train(key, end):
        restart()
        torch.manual_seed(0)
        torch.utils.hooks.RemovableHandle.next_id = 0
        program = training()
        objects = next(program)
        first, *returned, _ = load((0, *objects, generators), key=key)
        assert list(map(id, returned)) == list(map(id, objects))
        step = next(program)
        for number in range(first, end):
            step(number)
        save((end, *objects, generators), key=key)
        model = objects[0]
        return list(model.state_dict().values()) if isinstance(model, nn.Module) else model.param_groups[0]["params"]

    plain = train("plain", 8)
    train("stopped", 3), train("stopped", 5)
    torch.testing.assert_close(train("stopped", 8), plain, rtol=0, atol=0)
    # A rehearsal doubts a last save with other bytes in the same length.
    one, other = (path.read_bytes() for path in project.iterdir())
    assert one == other or len(one) != len(other)


def test_a_model_that_does_not_fit_is_left_alone(restart):
    save(load({"model": nn.Sequential(nn.Linear(2, 3))}))
    restart()
    model = nn.Sequential(nn.Linear(2, 5), nn.Linear(5, 1, bias=False))
    differences = r"0.weight is float32\[5, 2\], but was float32\[3, 2\];.* 1.weight is .*, but was missing"
    with pytest.raises(RuntimeError, match=differences):
        load({"model": model})


def test_the_best_weights_do_not_overwrite_the_model(restart):
    model = network()
    load((model, model.state_dict()))
    best = copy.deepcopy(model.state_dict())
    learn(model, adam(model))
    save((model, best))
    restart()
    new = network()
    _, loaded = load((new, new.state_dict()))
    torch.testing.assert_close([new.state_dict(), loaded], [model.state_dict(), best], rtol=0, atol=0)


@pytest.mark.parametrize("has_default", [True, False])
def test_views_share_their_memory_and_are_stored_once(restart, project, has_default):
    table = torch.zeros(1000, 250, device=DEVICE)
    load(table if has_default else None)
    save((table, list(table[:100]), table.view(torch.int32)))
    assert (project / "synkti-state.pickle").stat().st_size < 1.1e6
    restart()
    new = torch.ones_like(table)
    loaded, rows, _ = load(new if has_default else None)
    loaded += 2
    assert (loaded is new, rows[7].sum(), rows[7].device) == (has_default, 500, table.device)


def test_a_tensor_with_another_shape_is_a_copy(restart):
    save(load(torch.ones(2)))
    restart()
    assert load(new := torch.zeros(3)).tolist() == [1, 1] and new.tolist() == [0, 0, 0]


def test_tensors_of_other_kinds_come_back(restart):
    value = [torch.eye(2).to_sparse(), torch.ones(2).bfloat16(), torch.ones(0), (torch.ones(1) * 1j).conj()]
    value += [torch.ones(2, dtype=torch.uint16), torch.ones(1).expand(3), nn.Parameter(torch.ones(1)) * 2]
    save(load(value))
    for default in (None, [torch.zeros_like(one) for one in value]):
        restart()
        torch.testing.assert_close(load(default), value)


def test_an_optimizer_keeps_the_type_of_its_state(restart):
    def build():
        return load((model := nn.Linear(1, 1).bfloat16(), adam(model)))

    model, optimizer = build()
    optimizer.state[model.weight]["master"] = torch.tensor(1.0001)
    save((model, optimizer))
    restart()
    model, optimizer = build()
    assert optimizer.state[model.weight]["master"] == torch.tensor(1.0001)


def test_used_gradients_are_not_saved(restart):
    model, optimizer = load((model := network(), adam(model)), key=1)
    learn(model, optimizer)
    save((model, optimizer), key=1)
    copied, _ = load(key=1)
    assert copied is not model and copied[0].weight.grad is None
    torch.testing.assert_close(copied.state_dict(), model.state_dict())


def test_a_state_of_an_earlier_release_is_restored_in_place(restart, project):
    old = network()
    optimizer = adam(old)
    learn(old, optimizer)
    (project / "synkti-state.pickle").write_bytes(pickle.dumps((1, old, optimizer)))
    model = network()
    assert load((0, model, new := adam(model))) == (1, model, new)
    for one in ((old, optimizer), (model, new)):
        torch.manual_seed(0)
        learn(*one)
    torch.testing.assert_close(model.state_dict(), old.state_dict(), rtol=0, atol=0)


def test_the_model_of_a_finished_key_is_freed(restart):
    model = network()
    save(load({"model": model, "optimizer": adam(model)}, key=1), key=1)
    weight = weakref.ref(model[0].weight)
    del model
    gc.collect()
    assert weight() is None


class Noisy(torch.utils.data.Dataset):
    def __len__(self):
        return 10

    def __getitem__(self, index):
        return index + torch.rand(())


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize(("workers", "has_generator"), [(0, False), (0, True), (2, False)])
def test_batches_have_the_same_augmentations(restart, workers, has_generator):
    def train(key, stop=None):
        restart()
        torch.manual_seed(0)
        options = {"generator": torch.Generator().manual_seed(1)} if has_generator else {}
        context = "fork" if workers else None
        loader = torch.utils.data.DataLoader(
            Noisy(), 2, True, num_workers=workers, multiprocessing_context=context, **options
        )
        first, seen, batches, _ = load((0, [], Batches(loader), generators), key=key)
        for epoch in range(first, 3):
            for index, batch in batches:
                seen.append((index, batch.tolist(), torch.rand(()).item()))
                if len(seen) == stop:
                    return save((epoch, seen, batches, generators), key=key)
        return seen

    plain = train("plain")
    train("stopped", 7), train("stopped", 9)
    assert train("stopped") == plain
