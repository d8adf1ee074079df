package taskstore

import (
	"slices"
	"time"
)

// groupPauses hold back the tasks that a worker claimed before one of its handlers paused their group.
type groupPauses []groupPause

type groupPause struct {
	by  *attempt
	end time.Time
}

// record adds the pause that an attempt's outcome asks for, if any.
func (p *groupPauses) record(a *attempt) {
	if release := a.outcome.Release; release != nil && release.PauseGroup && a.task.Group != "" && !a.lost {
		*p = append(*p, groupPause{a, time.Now().Add(time.Duration(release.DelayMs))})
	}
}

// hold reports whether an attempt must not start. Call it in claim order.
func (p *groupPauses) hold(a *attempt) bool {
	*p = slices.DeleteFunc(*p, func(pause groupPause) bool {
		// The store decides about later claims, because the group may have been resumed.
		settled := pause.by.settledAt
		return !settled.IsZero() && a.claimSentAt.After(settled) || !time.Now().Before(pause.end)
	})
	return slices.ContainsFunc(*p, func(pause groupPause) bool {
		return pause.by.task.Group == a.task.Group && pause.by.task.Queue == a.task.Queue
	})
}
