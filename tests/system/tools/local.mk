# txsql, txctl and the console.

clean-local: clean-pictures
clean-pictures:
	rm -rf tests/system/tools/console.png
.PHONY: clean-pictures
