"""A trainer with our callback ends with the weights of its plain run, wherever a save is due and a crash follows."""

import os
from pathlib import Path

import pytest

torch = pytest.importorskip("torch")
lightning = pytest.importorskip("lightning")
transformers = pytest.importorskip("transformers")

from synkti import lightning as for_lightning  # noqa: E402
from synkti import transformers as for_transformers  # noqa: E402

pytestmark = pytest.mark.filterwarnings("ignore")


class Crash(Exception):
    pass


class Node:
    """Asks for a save at one step, and crashes the program some steps later."""

    def __init__(self, restart, due=None, crash=None):
        restart()
        self.due, self.crash, self.steps = due, crash, []
        self.file = Path(os.environ["SYNKTI_CHECKPOINT_MARKER"]).with_name("due")
        self.file.write_text("0")

    def step(self, number):
        self.steps.append(number)
        if number == self.due:
            self.file.write_text("1")
        if number == self.crash:
            raise Crash


def compare(restart, train, due, crash):
    """Returns the first step of the resumed run."""
    plain = train(Node(restart), "plain")
    with pytest.raises(Crash):
        train(Node(restart, due, crash), "crashed")
    resumed = train(node := Node(restart), "crashed")
    torch.testing.assert_close(resumed, plain, rtol=0, atol=0)
    # A finished training is not repeated, and leaves the generators as they were.
    torch.testing.assert_close(train(last := Node(restart), "crashed"), plain, rtol=0, atol=0)
    assert len(last.steps) <= 1
    return node.steps[0]


class Noisy(torch.utils.data.Dataset):
    def __len__(self):
        return 12

    def __getitem__(self, index):
        return torch.full((4,), index / 12) + torch.rand(4)


class Regression(lightning.LightningModule):
    def __init__(self, node, sums):
        super().__init__()
        self.node, self.sums = node, sums
        self.layers = torch.nn.Sequential(torch.nn.Linear(4, 4), torch.nn.Dropout(), torch.nn.Linear(4, 1))

    def training_step(self, batch, index):
        self.node.step(6 * self.current_epoch + index)
        loss = self.layers(batch).square().mean()
        self.log("train", loss, on_epoch=self.sums)
        return loss

    def validation_step(self, batch, index):
        self.log("rising", self.current_epoch + self.layers(batch).mean() / 100)

    def configure_optimizers(self):
        optimizer = torch.optim.Adam(self.parameters(), lr=0.1)
        schedule = torch.optim.lr_scheduler.ReduceLROnPlateau(optimizer, factor=0.5, patience=0)
        return {"optimizer": optimizer, "lr_scheduler": {"scheduler": schedule, "monitor": "rising"}}


@pytest.mark.parametrize(
    ("due", "first", "options"),
    [
        (2, 3, {}),
        (8, 9, {}),
        (5, 6, {}),
        (8, 9, {"workers": 1}),
        (2, 3, {"workers": 1}),
        (8, 10, {"accumulate_grad_batches": 2}),
        (8, 10, {"val_check_interval": 3}),
        (8, 12, {"sums": True}),
        (8, 9, {"max_steps": 21}),
    ],
)
def test_lightning(restart, due, first, options):
    def train(node, key):
        rest = {"logger": False, "enable_checkpointing": False, "enable_progress_bar": False, **options}
        workers, sums = rest.pop("workers", 0), rest.pop("sums", False)
        lightning.seed_everything(0)
        model, context = Regression(node, sums), "fork" if workers else None
        data = torch.utils.data.DataLoader(Noisy(), 2, True, num_workers=workers, multiprocessing_context=context)
        trainer = lightning.Trainer(max_epochs=4, callbacks=[for_lightning.SynktiCallback(key)], **rest)
        last = for_lightning.SynktiCallback.last(key)
        trainer.fit(model, data, torch.utils.data.DataLoader(Noisy(), 12), ckpt_path=last)
        return model.state_dict(), torch.rand(1)

    assert compare(restart, train, due, due + 6) == first


def test_a_trainer_that_would_start_over_is_refused(restart):
    trainer = lightning.Trainer(max_epochs=1, callbacks=[for_lightning.SynktiCallback()], logger=False)
    with pytest.raises(RuntimeError, match=r"Pass ckpt_path=SynktiCallback.last\(\)"):
        trainer.fit(Regression(Node(restart), False), torch.utils.data.DataLoader(Noisy()))


def masked(rows):
    labels = torch.stack(rows)
    return {"input_ids": labels * (torch.rand(labels.shape) > 0.3), "labels": labels}


@pytest.mark.parametrize(
    ("due", "first", "options"),
    [
        (2, 3, {}),
        (5, 6, {"eval_strategy": "epoch"}),
        (8, 9, {"save_steps": 3, "save_total_limit": 2}),
        (4, 5, {"gradient_accumulation_steps": 2, "num_train_epochs": 5}),
        (8, 9, {"max_steps": 16, "save_strategy": "no"}),
    ],
)
def test_the_trainer_of_hugging_face(restart, project, due, first, options):
    def train(node, key):
        class Steps(transformers.TrainerCallback):
            def on_step_begin(self, args, state, control, **_):
                node.step(state.global_step)

        transformers.set_seed(0)
        rows = list(torch.randint(1, 20, (12, 4)))
        config = transformers.GPT2Config(vocab_size=20, n_embd=8, n_layer=1, n_head=1, bos_token_id=0, eos_token_id=0)
        model = transformers.GPT2LMHeadModel(config)
        args = transformers.TrainingArguments(
            key, per_device_train_batch_size=2, learning_rate=0.1, remove_unused_columns=False, **options
        )
        callbacks = [for_transformers.SynktiCallback(key), Steps()]
        trainer = transformers.Trainer(model, args, masked, rows, rows, callbacks=callbacks)
        trainer.train(resume_from_checkpoint=for_transformers.SynktiCallback.last(key))
        return model.state_dict(), torch.rand(1)

    assert compare(restart, train, due, due + 4) == first
    assert sorted(os.listdir(project / "plain")) == sorted(os.listdir(project / "crashed"))
