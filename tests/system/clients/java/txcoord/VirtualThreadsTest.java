// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static org.junit.jupiter.api.Assertions.*;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.FutureTask;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;

/** These tests run with one carrier, so a single pinned thread stops all others. */
class VirtualThreadsTest extends InterruptTest {
    private static final int THREADS = 1000, CONNECTIONS = 16;

    @Override
    Thread startThread(Runnable work) {
        return Thread.startVirtualThread(work);
    }

    @Test
    void aThousandThreadsCommitInBothDatabases() throws Exception {
        for (Db db : Db.values()) {
            db.open(pool -> pool.setMaximumPoolSize(CONNECTIONS));
            db.run("UPDATE acct SET bal = 0");
        }
        Semaphore connections = new Semaphore(CONNECTIONS); // HikariCP spins while many virtual threads wait for it.
        List<FutureTask<Void>> commits = new ArrayList<>();
        for (int id = 0; id < THREADS; id++) {
            String add = "UPDATE acct SET bal = bal + 1 WHERE id = " + id;
            commits.add(new FutureTask<>(() -> {
                connections.acquire();
                try {
                    tm.begin();
                    for (Db db : Db.values()) db.run(add);
                    tm.commit();
                    return null;
                } finally {
                    connections.release();
                }
            }));
        }
        for (FutureTask<Void> commit : commits) startThread(commit);
        for (FutureTask<Void> commit : commits) commit.get();
        for (Db db : Db.values()) assertEquals(THREADS, db.asAdmin("SELECT count(*) FROM acct WHERE bal = 1"));
    }

    /** XA resources on files need no connections, so all threads can be inside their commits at the same time. */
    @Test
    void otherThreadsRunWhileAThousandWaitForTheCoordinator() throws Exception {
        for (String rm : List.of("a", "b")) tm.registry.add(rm, new Purse(rm));
        CountDownLatch enlisted = new CountDownLatch(THREADS), stopped = new CountDownLatch(1);
        CountDownLatch preparing = new CountDownLatch(THREADS);
        List<FutureTask<Boolean>> commits = new ArrayList<>();
        List<Thread> threads = new ArrayList<>();
        for (int i = 0; i < THREADS; i++) {
            commits.add(new FutureTask<>(() -> {
                Purse a = new Purse("a"), b = new Purse("b");
                b.faults.put("prepare", preparing::countDown);
                tm.begin();
                for (Purse purse : List.of(a, b)) tm.getTransaction().enlistResource(purse);
                enlisted.countDown();
                stopped.await();
                tm.commit();
                return Thread.interrupted() && a.isCommitted() && b.isCommitted();
            }));
            threads.add(startThread(commits.get(i)));
        }
        enlisted.await();
        signalCoordinator("STOP");
        try {
            stopped.countDown();
            assertTrue(preparing.await(30, TimeUnit.SECONDS), "all threads reach their commits");
            assertAnotherThreadRuns();
            threads.forEach(Thread::interrupt);
            assertAnotherThreadRuns();
            assertTrue(commits.stream().noneMatch(FutureTask::isDone));
        } finally {
            signalCoordinator("CONT");
        }
        for (FutureTask<Boolean> commit : commits) assertTrue(commit.get());
    }

    private static void signalCoordinator(String name) throws Exception {
        var kill = new ProcessBuilder("kill", "-" + name, System.getProperty("test.coordinator.pid"));
        assertEquals(0, kill.start().waitFor());
    }
}
