// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

type policyTrace struct {
	Name  string
	Steps []struct {
		At     int64
		Event  string
		Call   int
		Orders [][]any
		Wake   *int64
	}
	Counts BatchCounts
}

// $TXCOORD_BATCH_TRACES names the table of cases that tests/lib/batch_policy.py of txcoord writes.
func TestThePolicyIsThatOfTheCLibrary(t *testing.T) {
	path := os.Getenv("TXCOORD_BATCH_TRACES")
	if path == "" {
		t.Skip("the table of cases is not given")
	}
	var traces []policyTrace
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &traces)
	}
	if err != nil || len(traces) == 0 {
		t.Fatal("no cases: ", err)
	}
	for _, trace := range traces {
		t.Run(trace.Name, func(t *testing.T) { replay(t, trace) })
	}
}

func replay(t *testing.T, trace policyTrace) {
	events := strings.Fields("tick arrives leaves claims succeeded undone withdrawn spoiled committed rolled_back " +
		"in_doubt")
	verbs := strings.Fields("none begin run run_guarded granted denied commit roll_back outcome own_error alone break")
	var counts BatchCounts
	var orders [][]any
	q, members, numbers := newQueue(&counts, 0), map[int]*member{}, map[*member]int{}

	for _, step := range trace.Steps {
		if step.Event == "arrives" {
			m := new(member)
			m.obey = func(o order) {
				first := 0
				if o <= orderRunGuarded {
					first = numbers[m.batch.first]
				}
				orders = append(orders, []any{verbs[o], step.Call, first})
			}
			members[step.Call], numbers[m] = m, step.Call
		}

		orders = nil
		q.step(event(slices.Index(events, step.Event)), members[step.Call], step.At)
		wake := int64(never)
		if step.Wake != nil {
			wake = *step.Wake
		}
		if fmt.Sprint(orders) != fmt.Sprint(step.Orders) || q.wakeTime() != wake {
			t.Fatalf("%v, with a tick at %d, has followed %+v", orders, q.wakeTime(), step)
		}
	}
	if counts != trace.Counts {
		t.Errorf("the counts are %+v, not %+v", counts, trace.Counts)
	}
}
