# src/secret: the one rule for files with passwords, tokens and secret keys.
noinst_LTLIBRARIES += src/secret/libsecret.la
src_secret_libsecret_la_SOURCES = src/secret/secret.c src/secret/secret.h
