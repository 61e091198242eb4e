# doc
include doc/man/client.mk
include doc/reference/local.mk
include doc/man/daemons.mk
include doc/man/agent.mk
include doc/man/tx.mk

# Installed as in the source tree, so that links between the pages work.
dist_doc_DATA = README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md LICENSE
nobase_dist_doc_DATA = doc/README.md
nobase_dist_doc_DATA += doc/guide/batches.md doc/guide/c.md doc/guide/connections.md doc/guide/errors-and-retries.md \
	doc/guide/glossary.md doc/guide/go.md doc/guide/guarantees.md doc/guide/http.md doc/guide/isolation.md \
	doc/guide/java.md doc/guide/limits.md doc/guide/locks.md doc/guide/migrating.md doc/guide/node.md \
	doc/guide/python.md doc/guide/sagas-and-messages.md doc/guide/services.md doc/guide/tutorial.md \
	doc/guide/txsql.md doc/guide/hooks.md
nobase_dist_doc_DATA += doc/operations/backup-and-restore.md doc/operations/cluster.md \
	doc/operations/databases.md doc/operations/install.md doc/operations/kubernetes.md \
	doc/operations/monitoring.md doc/operations/performance.md doc/operations/replication.md \
	doc/operations/security.md doc/operations/troubleshooting.md doc/operations/upgrading.md
nobase_dist_doc_DATA += doc/internals/architecture.md doc/internals/clients.md doc/internals/commit.md \
	doc/internals/isolation.md doc/internals/locks.md doc/internals/recovery.md doc/internals/replicated-log.md \
	doc/internals/testing.md
examplesdir = $(docdir)/doc/examples
dist_examples_DATA = doc/examples/enlisted.c doc/examples/fastapi_transfer.py doc/examples/last_resource.c \
	doc/examples/mixed.c doc/examples/transfer.c doc/examples/transfer.py doc/examples/transfer_django.py \
	doc/examples/transfer_sqlalchemy.py doc/examples/tx.c doc/examples/tx_connections.c doc/examples/saga_order.py \
	doc/examples/election.py doc/examples/tutorial.py doc/examples/snapshot.c doc/examples/outbox_relay.py
dist_examples_DATA += doc/examples/example.h doc/examples/transfer.go doc/examples/transfer_pqxx.cpp doc/examples/tutorial.c
dist_examples_DATA += doc/examples/batch.c doc/examples/order_server.c doc/examples/shop.sql doc/examples/billing.sql
java_shop = doc/examples/shop-java/src/main/java/shop
nobase_dist_doc_DATA += doc/examples/node/package.json doc/examples/node/server.ts \
	doc/examples/node/shop.test.ts doc/examples/node/shop.ts
nobase_dist_doc_DATA += doc/examples/nestjs/package.json doc/examples/nestjs/tsconfig.json \
	doc/examples/nestjs/prisma/billing.prisma doc/examples/nestjs/prisma/shop.prisma \
	doc/examples/nestjs/src/atomic.ts doc/examples/nestjs/src/databases.ts doc/examples/nestjs/src/main.ts \
	doc/examples/nestjs/src/orders.test.ts doc/examples/nestjs/src/orders.ts
nobase_dist_doc_DATA += doc/examples/shop-go/go.mod doc/examples/shop-go/go.sum doc/examples/shop-go/main.go \
	doc/examples/shop-python/requirements.txt doc/examples/shop-python/shop.py doc/examples/shop-python/test_shop.py \
	doc/examples/shop-java/pom.xml doc/examples/shop-java/src/main/resources/application.properties \
	doc/examples/shop-java/src/test/java/shop/CheckoutTest.java $(java_shop)/Application.java \
	$(java_shop)/Checkout.java $(java_shop)/Order.java $(java_shop)/OrderController.java $(java_shop)/Orders.java
calls = doc/examples/propagation
nobase_dist_doc_DATA += $(calls)/billing.c $(calls)/nginx.conf $(calls)/shipping.go $(calls)/shipping.sql \
	$(calls)/stock.py $(calls)/stock.sql \
	$(calls)/orders/pom.xml $(calls)/orders/src/main/resources/application.properties \
	$(calls)/orders/src/main/java/orders/Application.java $(calls)/orders/src/main/java/orders/Checkout.java \
	$(calls)/orders/src/main/java/orders/Order.java
httpexamplesdir = $(examplesdir)/http
dist_httpexamples_DATA = doc/examples/http/order.py doc/examples/http/package.json doc/examples/http/payment_service.py \
	doc/examples/http/shop.sql doc/examples/http/transfer.mjs doc/examples/http/transfer.sh

# The pages as a web site with search, in doc/html of the build directory.
EXTRA_DIST += doc/site/build doc/site/mkdocs.yml doc/site/site.css
.PHONY: site clean-site
site:
	$(srcdir)/doc/site/build doc/html
mostlyclean-local: clean-site
clean-site:
	-rm -rf doc/html

imagesdir = $(docdir)/doc/images
dist_images_DATA = doc/images/benchmarks.svg doc/images/commit.svg doc/images/lock-waits.png doc/images/overview.png \
	doc/images/overload.svg
dist_images_DATA += doc/images/trace.png doc/images/ways.svg doc/images/cluster.svg
