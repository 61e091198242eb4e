// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import io.micrometer.tracing.Span;
import io.micrometer.tracing.TraceContext;
import io.micrometer.tracing.Tracer;
import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.concurrent.TimeUnit;
import org.apache.commons.logging.LogFactory;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.NestedExceptionUtils;
import txcoord.Timings;

/**
 * Makes spans for global transactions, if the application has Micrometer Tracing. It uses the Tracer, and no
 * Observation, because the phases of a commit are known only afterwards.
 */
@Configuration(proxyBeanMethods = false)
@ConditionalOnClass(name = "io.micrometer.tracing.Tracer")
class TracingSetup {
    @Bean
    SmartInitializingSingleton txcoordTracing(ObjectProvider<Tracer> tracers, Resources resources) {
        return () -> tracers.ifUnique(tracer -> resources.spans = name -> begin(tracer, name));
    }

    private static TransactionSpan begin(Tracer tracer, String name) {
        try {
            return new MicrometerSpan(tracer, name);
        } catch (RuntimeException e) {
            logFailure(e);
            return TransactionSpan.NONE;
        }
    }

    /** The exception of a tracer must not reach Spring, where after a commit it would look like a failed commit. */
    private static void logFailure(RuntimeException failure) {
        LogFactory.getLog(TracingSetup.class).warn("the tracer has failed", failure);
    }

    private static final class MicrometerSpan implements TransactionSpan {
        private final Tracer tracer;
        private final Span span;
        private final Tracer.SpanInScope scope;

        MicrometerSpan(Tracer tracer, String name) {
            this.tracer = tracer;
            span = tracer.nextSpan().name(name == null ? "transaction" : "transaction " + name).start();
            scope = tracer.withSpan(span);
        }

        /** Brave can make ids of 64 bits, and a tracer that does nothing has none. */
        @Override
        public String traceparent() {
            TraceContext ids = span.context();
            String trace = ids.traceId().length() == 16 ? "0".repeat(16) + ids.traceId() : ids.traceId();
            if (trace.length() != 32 || ids.spanId().equals("0".repeat(16))) return null;
            return "00-" + trace + "-" + ids.spanId() + (Boolean.TRUE.equals(ids.sampled()) ? "-01" : "-00");
        }

        @Override
        public void addEnding(String operation, Instant start, Timings timings, Throwable failure) {
            try {
                if (!span.isNoop()) addSpans(operation, start, timings, failure);
            } catch (RuntimeException e) {
                logFailure(e);
            }
        }

        private void addSpans(String operation, Instant start, Timings timings, Throwable failure) {
            Span ending = call(operation, start).tag("db.operation.name", operation);
            if (timings != null) {
                for (Timings.Enlistment one : timings.enlistments()) {
                    end(call("enlist " + one.rm(), one.start()).tag("db.namespace", one.rm()), one.end());
                }
                if (!timings.slowestRm().isEmpty()) ending.tag("txcoord.slowest_rm", timings.slowestRm());
                Instant decided = addPhase(ending, "commit", timings.commit(), start, timings.end());
                Instant voted = addPhase(ending, "decide", timings.decision(), start, decided);
                addPhase(ending, "prepare", timings.prepare(), start, voted);
            }
            markFailed(ending, failure);
            end(ending, Instant.now());
        }

        @Override
        public void end(String gtrid, String outcome, Throwable failure) {
            try {
                scope.close();
                markFailed(span, failure);
                span.tag("txcoord.gtrid", gtrid).tag("txcoord.outcome", outcome).end();
            } catch (RuntimeException e) {
                logFailure(e);
            }
        }

        /** Returns the phase's start. The phases are laid out backwards, because a flush can come before them. */
        private Instant addPhase(Span parent, String name, Duration duration, Instant earliest, Instant end) {
            if (duration.isZero()) return end;
            Instant start = end.minus(duration).isBefore(earliest) ? earliest : end.minus(duration);
            end(child(parent, name, start).start(), end);
            return start;
        }

        private Span call(String name, Instant start) {
            return child(span, name, start).kind(Span.Kind.CLIENT).tag("db.system.name", "txcoord").start();
        }

        private Span.Builder child(Span parent, String name, Instant start) {
            return tracer.spanBuilder().setParent(parent.context()).name(name)
                    .startTimestamp(microseconds(start), TimeUnit.MICROSECONDS);
        }

        private static void end(Span span, Instant at) {
            span.end(microseconds(at), TimeUnit.MICROSECONDS);
        }

        private static long microseconds(Instant at) {
            return ChronoUnit.MICROS.between(Instant.EPOCH, at);
        }

        /** A database's message can quote a row, so the tracer gets an exception that has only the class's name. */
        private static void markFailed(Span span, Throwable failure) {
            if (failure == null) return;
            span.tag("error.type", failure.getClass().getName()).error(new Failure(failure.getClass().getName()));
            if (NestedExceptionUtils.getMostSpecificCause(failure) instanceof SQLException cause
                    && cause.getSQLState() != null) {
                span.tag("db.response.status_code", cause.getSQLState());
            }
        }
    }

    @SuppressWarnings("serial")
    private static final class Failure extends RuntimeException {
        Failure(String type) {
            super(type, null, false, false);
        }
    }
}
