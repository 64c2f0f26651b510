import joblib
import synkti  # noqa: F401
from faults import OPTIONS, meet
from sklearn.datasets import load_digits
from sklearn.model_selection import GridSearchCV
from sklearn.svm import SVC


def accuracy(model, images, labels):
    if model.C == 10:
        meet("search")
    return model.score(images, labels)


def scores():
    search = GridSearchCV(SVC(), {"C": [0.1, 1, 10], "gamma": [1e-3, 1e-4]}, scoring=accuracy, cv=3)
    return search.fit(*load_digits(n_class=5, return_X_y=True)).cv_results_["mean_test_score"].tolist()


with joblib.parallel_config(backend="synkti", **OPTIONS):
    remote = scores()
assert remote == scores()
