package taskstore

import (
	"context"
	"iter"
	"net/url"
	"strconv"
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

func groupsPath(queue string) string { return queuePath(queue) + "/groups" }

// GroupsOptions select the groups to list. The default is the 100 largest.
type GroupsOptions struct {
	// Group selects only this group, even if it has no tasks.
	Group string
	// Overridden selects all groups that have their own limits or are paused, sorted by name.
	Overridden bool
}

// Groups lists a queue's groups, and why each waits. An error ends the sequence.
func (s *Store) Groups(ctx context.Context, queue string, options GroupsOptions) iter.Seq2[GroupInfo, error] {
	query := url.Values{"overridden": {strconv.FormatBool(options.Overridden)}}
	if options.Group != "" {
		query.Set("group", options.Group)
	}
	return paginate(ctx, s, groupsPath(queue), query, func(page *v1.ListGroupsResponse) ([]GroupInfo, string) {
		return readAll(page.Groups, readGroupInfo), page.NextPageToken
	})
}

// Config returns the group's own limits.
func (g GroupInfo) Config() GroupConfig {
	wire := g.Limits.wire()
	return readGroupConfig(&wire)
}

// ConfigureGroup replaces a group's limits, which override the queue's limits per group.
func (s *Store) ConfigureGroup(ctx context.Context, queue, group string, config GroupConfig) (GroupInfo, error) {
	return s.setGroup(ctx, queue, group, config.wire())
}

// SetGroup is [Store.ConfigureGroup] with the earlier names of the limits.
//
// Deprecated: Use [Store.ConfigureGroup].
func (s *Store) SetGroup(ctx context.Context, queue, group string, limits GroupLimits) (GroupInfo, error) {
	info, err := s.setGroup(ctx, queue, group, limits.wire())
	return info, inEarlierNames(err)
}

func (s *Store) setGroup(ctx context.Context, queue, group string, limits v1.GroupLimits) (GroupInfo, error) {
	return fetch(ctx, s, post(groupsPath(queue)+":set", &v1.SetGroupRequest{Group: group, Limits: &limits}), readGroupInfo)
}

// PauseGroup stops the delivery of a group's tasks for the duration.
//
// A duration of 0 pauses the group until [Store.ResumeGroup], however long that takes. So if you compute the duration,
// as from a Retry-After header, pass max(duration, time.Millisecond). [ReleaseAndPauseGroup] needs no such guard.
func (s *Store) PauseGroup(ctx context.Context, queue, group string, duration time.Duration) (GroupInfo, error) {
	if duration != 0 {
		duration = max(duration, time.Millisecond)
	}
	body := &v1.PauseGroupRequest{Group: group, DurationMs: v1.Duration(duration)}
	return fetch(ctx, s, post(groupsPath(queue)+":pause", body), readGroupInfo)
}

// ResumeGroup resumes a paused group.
func (s *Store) ResumeGroup(ctx context.Context, queue, group string) (GroupInfo, error) {
	return fetch(ctx, s, post(groupsPath(queue)+":resume", &v1.ResumeGroupRequest{Group: group}), readGroupInfo)
}
