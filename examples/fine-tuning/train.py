"""Fine-tunes a Hugging Face model to classify text, and resumes after an interruption. See docs/fine-tuning.md.

    synkti run --local --output model train.py
"""

import argparse
import csv
import random

import synkti
import torch
from synkti.transformers import SynktiCallback
from transformers import AutoModelForSequenceClassification, AutoTokenizer, Trainer, TrainingArguments, set_seed

parser = argparse.ArgumentParser()
parser.add_argument("--model", default="sentence-transformers/all-MiniLM-L6-v2")
parser.add_argument("--csv", default="tickets.csv", help="a file with the columns text and label")
parser.add_argument("--epochs", type=int, default=8)
parser.add_argument("--lr", type=float, default=1e-4)
options = parser.parse_args()

# With a fixed seed, a resumed run holds out the same rows for evaluation.
set_seed(0)
with open(options.csv, newline="", encoding="utf-8-sig") as file:
    rows = list(csv.DictReader(file))
random.shuffle(rows)
labels = sorted({row["label"] for row in rows})
tokenizer = AutoTokenizer.from_pretrained(options.model)
examples = [{**tokenizer(row["text"], truncation=True), "label": labels.index(row["label"])} for row in rows]
held_out = max(1, len(examples) // 5)

trainer = Trainer(
    AutoModelForSequenceClassification.from_pretrained(options.model, id2label=dict(enumerate(labels))),
    TrainingArguments(
        "checkpoints",
        num_train_epochs=options.epochs,
        learning_rate=options.lr,
        save_strategy="no",
        dataloader_pin_memory=torch.cuda.is_available(),
        disable_tqdm=True,
        report_to="none",
    ),
    train_dataset=examples[held_out:],
    processing_class=tokenizer,
    callbacks=[SynktiCallback()],
)
trainer.train(resume_from_checkpoint=SynktiCallback.last())
trainer.save_model("model")

predicted = trainer.predict(examples[:held_out])
accuracy = (predicted.predictions.argmax(axis=1) == predicted.label_ids).mean()
print(f"Accuracy on {held_out} held-out rows: {accuracy:.2f}")
synkti.report(accuracy=accuracy)
