# contrib: what is beside the product.
EXTRA_DIST += contrib/bundle contrib/check contrib/demo contrib/demo.py contrib/packages contrib/release contrib/sbom
EXTRA_DIST += contrib/container contrib/debian
# For the metrics of txgate.
monitoringdir = $(docdir)/monitoring
dist_monitoring_DATA = contrib/monitoring/alerts.yml contrib/monitoring/dashboard.json
# The Python package: installed by pip, not by make.
EXTRA_DIST += contrib/python/README.md contrib/python/pyproject.toml contrib/python/txcoord/__init__.py \
	contrib/python/txcoord/aio.py contrib/python/txcoord/aio_enlist.py contrib/python/txcoord/block.py \
	contrib/python/txcoord/refusals.py contrib/python/txcoord/psycopg2.py \
	contrib/python/txcoord/client.py contrib/python/txcoord/codes.py contrib/python/txcoord/django.py contrib/python/txcoord/enlist.py \
	contrib/python/txcoord/errors.py contrib/python/txcoord/native.py contrib/python/txcoord/parameters.py contrib/python/txcoord/py.typed contrib/python/txcoord/result.py \
	contrib/python/txcoord/saga.py contrib/python/txcoord/sqlalchemy.py contrib/python/txcoord/transaction.py \
	contrib/python/txcoord/names.py contrib/python/txcoord/uninterrupted.py
