"""An application of Celery with the settings in SETTINGS. BROKER has the Sentinels."""
import os

from celery import Celery

app = Celery(broker=os.environ["BROKER"])
exec(os.environ.get("SETTINGS", ""))
app.conf.broker_transport_options["master_name"] = os.environ["GROUP"]


@app.task(name="job")
def job(name):
    print(f"done {name}")
