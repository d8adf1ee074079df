package taskstore

import (
	"context"
	"iter"
	"net/http"
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

// ScheduleOptions say when a schedule ticks. Set either Cron or Every.
type ScheduleOptions struct {
	// Cron has the minute, hour, day of month, month and day of week, such as "30 2 * * *".
	Cron string
	// TimeZone is the IANA time zone of Cron, such as "Europe/Berlin". Defaults to UTC.
	TimeZone string
	// Every is the interval between ticks, at least a second.
	Every time.Duration
	// Paused pauses the schedule. Otherwise an existing schedule keeps its state, so that a restart does not resume it.
	Paused bool
	// Task has the options of each task, except for ID, Delay, NotBefore, ExpiresAt and Parent.
	Task Options
}

func schedulePath(name string) string { return "/schedules/" + escape(name) }

func readScheduleWithPayload(w *v1.Schedule) Schedule {
	schedule := readSchedule(w)
	if w != nil && w.Task != nil {
		schedule.RawPayload = w.Task.Payload
	}
	return schedule
}

// Schedule returns a schedule, or [ErrNotFound]. [Queue.SetSchedule] creates one.
func (s *Store) Schedule(ctx context.Context, name string) (Schedule, error) {
	return s.fetch(ctx, get(schedulePath(name), nil), readScheduleWithPayload)
}

// Schedules lists the schedules, sorted by name. An error ends the sequence.
func (s *Store) Schedules(ctx context.Context) iter.Seq2[Schedule, error] {
	return s.paginate(ctx, "/schedules", nil, func(page *v1.ListSchedulesResponse) ([]Schedule, string) {
		return readAll(page.Schedules, readScheduleWithPayload), page.NextPageToken
	})
}

func (s *Store) setSchedule(ctx context.Context, name, queue string, payload any, o ScheduleOptions) (Schedule, error) {
	task, err := encodeTask(payload, o.Task)
	if err != nil {
		return Schedule{}, err
	}
	body := &v1.SetScheduleRequest{
		Queue: queue, Cron: o.Cron, TimeZone: o.TimeZone, EveryMs: v1.Duration(o.Every), Task: &task,
		Paused: unlessZero(o.Paused),
	}
	return s.fetch(ctx, request{method: http.MethodPut, path: schedulePath(name), body: body}, readScheduleWithPayload)
}

// PauseSchedule pauses a schedule. Ticks missed while it is paused are skipped.
func (s *Store) PauseSchedule(ctx context.Context, name string) (Schedule, error) {
	return s.fetch(ctx, post(schedulePath(name)+":pause", struct{}{}), readScheduleWithPayload)
}

// ResumeSchedule resumes a paused schedule.
func (s *Store) ResumeSchedule(ctx context.Context, name string) (Schedule, error) {
	return s.fetch(ctx, post(schedulePath(name)+":resume", struct{}{}), readScheduleWithPayload)
}

// RunSchedule creates a schedule's task now, even if it is paused. The next tick is unaffected.
func (s *Store) RunSchedule(ctx context.Context, name string) (Created, error) {
	return s.fetch(ctx, post(schedulePath(name)+":run", &v1.RunScheduleRequest{ID: newID()}), readCreated)
}

// DeleteSchedule deletes a schedule, if it exists. The tasks that it has created remain.
func (s *Store) DeleteSchedule(ctx context.Context, name string) error {
	return s.transport.send(ctx, request{method: http.MethodDelete, path: schedulePath(name)}, &struct{}{})
}
