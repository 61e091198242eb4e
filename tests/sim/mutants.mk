# Builds the copy of the core whose rules can be switched off.  tests/sim/local.mk calls it in the build folder, with COMPILE and AR.
sources := $(wildcard tests/sim/mutated-core/core/*/*.c tests/sim/mutated-core/core/*/*/*.c)

tests/sim/libcoremutants.a: $(sources:.c=.o)
	$(AR) rc $@ $^

%.o: %.c
	$(COMPILE) -MMD -c -o $@ $<

# A header that has moved is still listed in the old dependencies.
%.h: ;

-include $(sources:.c=.d)
