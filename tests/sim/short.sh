#!/bin/sh
# make check: the simulator over a short range of seeds, in each mode; too few to ask for every kind of fault.
set -e
./tests/sim/txsim --seeds 1-600
./tests/sim/txsim --count
./tests/sim/txsim --seeds 1-190 --mode paxos
./tests/sim/txsim --seeds 1-300 --mode 3pc
./tests/sim/txsim --seeds 11058430-11058430 --mode 3pc # An operator rolls back a member that has only read.
./tests/sim/txsim --seeds 1-300 --members-alone
./tests/sim/txsim --seeds 1-20 --names
./tests/sim/txsim --seeds 1-15 --names --hostile
./tests/sim/txsim --seeds 81-100 --names --goes-back
./tests/sim/txsim --seeds 1-100 --readers --mode mixed
./tests/sim/txsim --seeds 1-30 --readers --hostile
# Applications and agents lie in some of their messages: no process may die of it.
for mode in 2pc 3pc paxos; do
    ./tests/sim/txsim --seeds 1-150 --mode $mode --hostile
done
# An application stops for good: its locks end with its lease.
./tests/sim/txsim --seeds 1-200 --stopped
# An older copy of the log is put back in each.
./tests/sim/txsim --seeds 1-190 --goes-back
# The whole group gone for good: whoever has a majority of members ends by itself, in two-phase commit it blocks.
./tests/sim/txsim --seeds 1-150 --mode 3pc --group-gone
! ./tests/sim/txsim --seeds 1-60 --mode 2pc --group-gone > group-gone.out
blocked=$(grep -c '^seed .*: blocked:' group-gone.out)
rm group-gone.out
test "$blocked" -gt 0
# Members that end a transaction by a timer would tear it on both schedules.  A majority tears it on neither.
for schedule in partition leader-dies; do
    ./tests/sim/txsim --schedule $schedule
done
