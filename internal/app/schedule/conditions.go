package schedule

import (
	"maps"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wallclock"
)

// Condition is one observation of a named state, such as "the upgrade is blocked". A notification is sent only when
// Holds changes. If the state cannot be read, create no Condition.
type Condition struct {
	Name  string
	Holds bool
	// News is the notification text for a change of Holds. If it is empty, the change is only recorded.
	News string
	// Calm suppresses notifications about a flapping state. After the second change, nothing is sent until the state has
	// been stable for this long.
	Calm time.Duration
}

// Conditions are the last observations, by name. A condition that is missing does not hold.
type Conditions map[string]Observation

// Observation is the stored state of a condition.
type Observation struct {
	Holds bool `json:"holds,omitempty"`
	// Reported is the value of Holds that was last notified.
	Reported bool `json:"reported,omitempty"`
	// Since is the time of the last change, and Changes counts those since the condition was last calm.
	Since   time.Time `json:"since"`
	Changes int       `json:"changes,omitempty"`
	// Seen is the day of the last observation.
	Seen time.Time `json:"seen"`
}

const (
	reportedChanges = 2
	// keepConditions is long, since the controllers of a cluster may have different sites, and some run seldom.
	keepConditions = 100 * 24 * time.Hour
)

// Observe stores observations, and returns the news to send, each text once. A damaged record is replaced, which is news too.
func (b *Board) Observe(seen []Condition, now time.Time) (news []string) {
	all := Conditions{}
	stored, damage := b.Conditions()
	maps.Copy(all, stored)
	for _, c := range seen {
		o := all[c.Name].updatedBy(c, now)
		if o.Reported != all[c.Name].Reported && c.News != "" {
			news = lists.AppendNew(news, c.News)
		}
		all[c.Name] = o
	}
	if damage != nil {
		news = append(news, damage.Error())
	}
	maps.DeleteFunc(all, func(_ string, o Observation) bool {
		return (!o.Holds && o.Changes == 0) || now.Sub(o.Seen) > keepConditions
	})
	b.setConditions(all)
	return news
}

func (o Observation) updatedBy(c Condition, now time.Time) Observation {
	o.Seen = wallclock.Midnight(now.UTC())
	// This comes first, because no tick may have run between the end of the calm period and the next change.
	if now.Sub(o.Since) >= c.Calm {
		o.Changes = 0
	}
	if c.Holds != o.Holds {
		o.Holds = c.Holds
		o.Since = now.UTC()
		if c.Calm > 0 {
			o.Changes++
		}
	}
	if o.Changes <= reportedChanges {
		o.Reported = o.Holds
	}
	return o
}
