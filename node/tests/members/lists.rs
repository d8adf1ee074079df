//! Tests that every member lists all members and all queues.

use taskstore_api::{TaskStoreClient, v1};

use crate::support::{Cluster, create, new_bucket};

async fn members(client: &TaskStoreClient) -> Vec<v1::ListedMember> {
    let request = v1::ListMembersRequest {};
    client.list_members(request).await.unwrap().members
}

#[tokio::test(flavor = "multi_thread")]
async fn each_member_names_all_members_even_those_that_are_gone() {
    let mut cluster = Cluster::serving(3).await;
    let leader = cluster.leader().await;
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    let bucket = new_bucket();
    let facts = cluster.backup(others[0], bucket.backup("b")).await;
    for index in 0..3 {
        let listed = members(&cluster.client(&[index])).await;
        assert_eq!(listed.len(), 3);
        for member in listed {
            assert!(member.answers && member.votes && member.ready, "{member:?}");
            assert_eq!(member.leads, member.id == cluster.members[leader].id);
            let has_backed_up = member.id == cluster.members[others[0]].id;
            let expected = if has_backed_up {
                facts.created_at_ms
            } else {
                0
            };
            assert_eq!(member.backup_ms, expected);
        }
    }
    // The last member has no leader any more.
    cluster.kill(others[0]);
    cluster.kill(leader);
    let listed = members(&cluster.client(&[others[1]])).await;
    let answering = listed.iter().filter(|member| member.answers);
    let answering: Vec<u64> = answering.map(|member| member.id).collect();
    assert_eq!(listed.len(), 3);
    assert_eq!(answering, [cluster.members[others[1]].id]);
}

#[tokio::test(flavor = "multi_thread")]
async fn queues_are_the_same_whichever_member_is_asked() {
    let cluster = Cluster::serving(3).await;
    for queue in ["mail", "bills", "orders"] {
        let mut task = create(queue);
        task.queue = queue.into();
        cluster.client(&[0]).create(task).await.unwrap();
    }
    for index in 0..3 {
        let mut request = v1::ListQueuesRequest {
            page_size: 2,
            recent: true,
            ..Default::default()
        };
        let mut names = Vec::new();
        loop {
            let client = cluster.client(&[index]);
            let page = client.list_queues(request.clone()).await.unwrap();
            names.extend(page.queues.into_iter().map(|listed| listed.queue));
            request.page_token = page.next_page_token;
            if request.page_token.is_empty() {
                break;
            }
        }
        assert_eq!(names, ["bills", "mail", "orders"]);
    }
}
