import json, os, time

STEPS = 20
state = os.path.join(os.environ["SYNKTI_CHECKPOINT_DIR"], "state.json")


def replace(path, value):
    with open(path + ".new", "w") as file:
        json.dump(value, file)
    os.replace(path + ".new", path)


# After an interruption, the next node has the checkpoint directory again.
step = json.load(open(state))["step"] if os.path.exists(state) else 0
print("start at step", step, flush=True)
while step < STEPS:
    time.sleep(1)
    step += 1
    replace(state, {"step": step})
    # Replacing this file, the marker, tells Synkti that the checkpoint is complete.
    replace(os.environ["SYNKTI_CHECKPOINT_MARKER"], {"progress": step / STEPS})
replace(os.path.join(os.environ["SYNKTI_OUTPUT_DIR"], "model.json"), {"steps": step})
print("trained", flush=True)
