from importlib import import_module


def job_modules() -> list[str]:
    """Names the `jobs` module of each installed Django app."""
    has_submodule = import_module("django.utils.module_loading").module_has_submodule
    apps = import_module("django.apps").apps.get_app_configs()
    return [f"{app.name}.jobs" for app in apps if has_submodule(app.module, "jobs")]
