# SPDX-License-Identifier: Apache-2.0
"""The texts that each scanner of SQL must read alike.  test_texts.py checks the table itself on the real servers.

Each row has a text of PostgreSQL, and the first command in it that ends the open transaction, or "".
"""
ENDS = [
    ("SELECT 1", ""),
    ("", ""),
    ("COMMIT", "COMMIT"),
    ("commit work;", "COMMIT"),
    ("\f\t END TRANSACTION", "END"),
    ("ABORT", "ABORT"),
    ("ROLLBACK", "ROLLBACK"),
    ("ROLLBACK AND CHAIN", "ROLLBACK"),
    ("COMMIT AND NO CHAIN", "COMMIT"),
    (";;COMMIT", "COMMIT"),
    ("SELECT 1; COMMIT", "COMMIT"),
    ("SELECT 1;COMMIT;SELECT 2", "COMMIT"),
    ("PREPARE TRANSACTION 'text'", "PREPARE TRANSACTION"),
    ("PREPARE TRANSACTION E'text'", "PREPARE TRANSACTION"),
    ("PREPARE TRANSACTION U&'text'", "PREPARE TRANSACTION"),
    ("PREPARE TRANSACTION $$text$$", "PREPARE TRANSACTION"),

    # These commands only look like an end.
    ("SAVEPOINT s; ROLLBACK TO s", ""),
    ("SAVEPOINT s; ROLLBACK WORK TO SAVEPOINT s", ""),
    ("SAVEPOINT s; ROLLBACK /* all? */ TRANSACTION TO s", ""),
    ("SAVEPOINT s; ROLLBACK TO s; ROLLBACK", "ROLLBACK"),
    ("PREPARE transaction AS SELECT 1", ""),
    ("PREPARE transaction (int) AS SELECT $1", ""),
    ("COMMIT PREPARED 'text'", ""),
    ("ROLLBACK PREPARED 'text'", ""),
    ("SELECT CASE WHEN true THEN 1 END", ""),
    ("SELECT 1 AS commit", ""),
    ("DO $$ BEGIN PERFORM 1; END $$", ""),

    # comments
    ("/* a */ COMMIT", "COMMIT"),
    ("/* COMMIT */ SELECT 1", ""),
    ("/* /* */ ; COMMIT */ SELECT 1", ""),
    ("/* /* */ */ COMMIT", "COMMIT"),
    ("/*/ ; COMMIT */ SELECT 1", ""),
    ("-- a\nCOMMIT", "COMMIT"),
    ("-- a\rCOMMIT", "COMMIT"),
    ("SELECT 1 --; COMMIT", ""),
    ("COMMIT--", "COMMIT"),
    ("SELECT 1 # 2; COMMIT", "COMMIT"),

    # quotes
    ("SELECT '; COMMIT'", ""),
    ("SELECT ''';'; COMMIT", "COMMIT"),
    (r"SELECT '\'; COMMIT", "COMMIT"),
    (r"SELECT E'\'; COMMIT; --'", ""),
    (r"SELECT E'\\'; COMMIT", "COMMIT"),
    (r"SELECT E'''\''; COMMIT", "COMMIT"),
    ("SELECT E'a'\n'\\''; COMMIT", "COMMIT"),
    ("SELECT E'a'\n'\\'; COMMIT; --'", ""),
    (r"SELECT name'\'; COMMIT", "COMMIT"),
    ('SELECT 1 AS "; COMMIT"', ""),
    ('SELECT 1 AS "\\"; COMMIT', "COMMIT"),
    ("SELECT $$; COMMIT$$", ""),
    ("SELECT $a$ $$; COMMIT $a$", ""),
    ("SELECT $a$ $A$; COMMIT $a$; ABORT", "ABORT"),
    ("SELECT $ä1$; COMMIT$ä1$", ""),
    ("SELECT $€$; COMMIT; $€$", ""),
    ("SELECT 1 AS a$b$; COMMIT; SELECT 1 AS a$b$", "COMMIT"),
    ("SELECT 1 AS €$b$; COMMIT; SELECT 1 AS €$b$", "COMMIT"),
    ("SELECT 'unfinished; COMMIT", ""),

    # the bodies of routines
    ("CREATE FUNCTION text_1 () RETURNS int BEGIN ATOMIC SELECT 1; END", ""),
    ("CREATE FUNCTION text_2 () RETURNS int BEGIN ATOMIC SELECT CASE WHEN true THEN 1 END; END; END", "END"),
    ("CREATE PROCEDURE text_3 () BEGIN ATOMIC END; COMMIT", "COMMIT"),
    ("CREATE OR REPLACE PROCEDURE text_4 () BEGIN /* */ ATOMIC SELECT 1; SELECT 2; END; SELECT 3", ""),
    ("CREATE VIEW text_5 AS SELECT begin atomic FROM (SELECT 1 AS begin) t; COMMIT", "COMMIT"),
]
