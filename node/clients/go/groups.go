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
	// Group selects only this group, even if it has no tasks. It must not be empty.
	Group *string
	// Overridden selects all groups that have their own limits or are paused, sorted by name.
	Overridden bool
}

// Groups lists a queue's groups, and why each waits. An error ends the sequence.
func (s *Store) Groups(ctx context.Context, queue string, options GroupsOptions) iter.Seq2[GroupInfo, error] {
	query := url.Values{"overridden": {strconv.FormatBool(options.Overridden)}}
	if options.Group != nil {
		query.Set("group", *options.Group)
	}
	return s.paginate(ctx, groupsPath(queue), query, func(page *v1.ListGroupsResponse) ([]GroupInfo, string) {
		return readAll(page.Groups, readGroupInfo), page.NextPageToken
	})
}

// ConfigureGroup changes some of a group's limits atomically, and keeps the others. They override the queue's limits
// per group.
func (s *Store) ConfigureGroup(ctx context.Context, queue, group string, update GroupUpdate) (GroupInfo, error) {
	settings, err := update.wire()
	if err != nil {
		return GroupInfo{}, err
	}
	return s.fetch(ctx, post(groupsPath(queue)+":update", groupPatch{group, settings}), readGroupInfo)
}

// PauseGroup stops the delivery of a group's tasks for the duration, which counts as at least a millisecond. It
// replaces an earlier pause.
func (s *Store) PauseGroup(ctx context.Context, queue, group string, duration time.Duration) (GroupInfo, error) {
	return s.pauseGroup(ctx, queue, group, &duration)
}

// PauseGroupUntilResumed stops the delivery of a group's tasks until [Store.ResumeGroup].
func (s *Store) PauseGroupUntilResumed(ctx context.Context, queue, group string) (GroupInfo, error) {
	return s.pauseGroup(ctx, queue, group, nil)
}

func (s *Store) pauseGroup(ctx context.Context, queue, group string, duration *time.Duration) (GroupInfo, error) {
	body := &v1.PauseGroupRequest{Group: group, DurationMs: lifetime(duration)}
	return s.fetch(ctx, post(groupsPath(queue)+":pause", body), readGroupInfo)
}

// ResumeGroup resumes a paused group.
func (s *Store) ResumeGroup(ctx context.Context, queue, group string) (GroupInfo, error) {
	return s.fetch(ctx, post(groupsPath(queue)+":resume", &v1.ResumeGroupRequest{Group: group}), readGroupInfo)
}
