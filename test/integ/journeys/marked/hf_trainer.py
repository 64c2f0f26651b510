"""
Trains a tiny GPT-2 with the Trainer of Hugging Face, and continues after interruptions. It downloads nothing.

    synkti run --with torch --with transformers --with accelerate \
        --checkpoint ckpt --output model hf_trainer.py
"""
import os
import signal
import time

import torch
from transformers import GPT2Config, GPT2LMHeadModel, Trainer, TrainerCallback, TrainingArguments, set_seed
from transformers.trainer_utils import get_last_checkpoint


class Synkti(TrainerCallback):
    """Saves at the end of the step in which an interruption is announced, and marks each complete checkpoint."""

    notified = False

    def on_train_begin(self, args, state, control, **kwargs):
        signal.signal(signal.SIGUSR1, lambda *_: setattr(self, "notified", True))

    def on_step_end(self, args, state, control, **kwargs):
        if self.notified:
            control.should_save, self.notified = True, False

    def on_save(self, args, state, control, **kwargs):
        marker = os.environ["SYNKTI_CHECKPOINT_MARKER"]
        open(marker + ".new", "w").close()
        os.replace(marker + ".new", marker)


class Pause(TrainerCallback):
    """Makes the tiny model slow enough to be interrupted."""

    def on_step_end(self, args, state, control, **kwargs):
        print("step", state.global_step, flush=True)
        time.sleep(float(os.environ.get("STEP_SECONDS", 0.2)))


set_seed(0)
rows = [{"input_ids": row, "labels": row} for row in torch.randint(0, 100, (512, 16))]
config = GPT2Config(vocab_size=100, n_positions=16, n_embd=16, n_layer=1, n_head=1, bos_token_id=0, eos_token_id=0)

folder = os.environ["SYNKTI_CHECKPOINT_DIR"]
args = TrainingArguments(folder, max_steps=300, save_steps=10, save_total_limit=2, disable_tqdm=True, report_to="none")
trainer = Trainer(GPT2LMHeadModel(config), args, train_dataset=rows, callbacks=[Synkti(), Pause()])
trainer.train(resume_from_checkpoint=get_last_checkpoint(folder))
trainer.save_model(os.environ["SYNKTI_OUTPUT_DIR"])
