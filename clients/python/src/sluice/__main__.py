import argparse
import sys

from ._processes.application import Application, load
from ._processes.command import run
from ._processes.options import DESCRIPTION, add_options

if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="python -m sluice")
    commands = parser.add_subparsers(dest="command", required=True)
    worker = commands.add_parser("worker", help=DESCRIPTION, description=DESCRIPTION)
    worker.add_argument("modules", nargs="+", metavar="module", help="a module to import, such as app.jobs")
    add_options(worker)
    options = parser.parse_args()
    sys.exit(run(Application(options.modules), load(options.modules), vars(options)))
