"""
Trains a tiny network with Lightning, and continues after interruptions from the last epoch. It downloads nothing.

    synkti run --with lightning --checkpoint ckpt --output model lightning_trainer.py
"""
import os
import time

import lightning
import torch
from lightning.pytorch.callbacks import ModelCheckpoint
from torch.utils.data import DataLoader, TensorDataset


class MarkedCheckpoint(ModelCheckpoint):
    """Marks the checkpoint of each epoch when it is complete."""

    def on_train_epoch_end(self, trainer, module):
        super().on_train_epoch_end(trainer, module)
        marker = os.environ["SYNKTI_CHECKPOINT_MARKER"]
        open(marker + ".new", "w").close()
        os.replace(marker + ".new", marker)


class Regression(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.layers = torch.nn.Sequential(torch.nn.Linear(8, 16), torch.nn.Tanh(), torch.nn.Linear(16, 1))

    def training_step(self, batch, index):
        print("step", self.global_step + 1, flush=True)
        # The pause makes the tiny model slow enough to be interrupted.
        time.sleep(float(os.environ.get("STEP_SECONDS", 0.2)))
        inputs, targets = batch
        return torch.nn.functional.mse_loss(self.layers(inputs), targets)

    def configure_optimizers(self):
        return torch.optim.Adam(self.parameters(), lr=0.01)


lightning.seed_everything(0)
data = DataLoader(TensorDataset(torch.randn(40, 8), torch.randn(40, 1)), batch_size=8)
model = Regression()

folder = os.environ["SYNKTI_CHECKPOINT_DIR"]
last = os.path.join(folder, "last.ckpt")
checkpoint = MarkedCheckpoint(folder, save_last=True, save_on_train_epoch_end=True)
trainer = lightning.Trainer(max_epochs=60, callbacks=[checkpoint], logger=False, enable_progress_bar=False)
trainer.fit(model, data, ckpt_path=last if os.path.exists(last) else None)
torch.save(model.state_dict(), os.path.join(os.environ["SYNKTI_OUTPUT_DIR"], "model.pt"))
