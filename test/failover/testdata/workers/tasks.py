"""An application of Celery with its default settings. BROKER has the Sentinels."""
import os

from celery import Celery

app = Celery(broker=os.environ["BROKER"])
app.conf.broker_transport_options = {"master_name": os.environ["GROUP"]}


@app.task(name="job")
def job(name):
    print(f"done {name}")
