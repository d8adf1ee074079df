//! A fake store that was written against the first release still compiles.

use taskstore_api::v1;
use taskstore_api::v1::queues_server::Queues;
use taskstore_api::v1::tasks_server::Tasks;
use tonic::{Code, Request, Response, Status};

struct Fake;

macro_rules! service {
    ($service:ident $($method:ident: $request:ident => $response:ident,)*) => {
        #[tonic::async_trait]
        impl $service for Fake {$(
            async fn $method(&self, _: Request<v1::$request>) -> Result<Response<v1::$response>, Status> {
                Ok(Response::new(Default::default()))
            }
        )*}
    };
}

service! { Tasks
    create: CreateRequest => CreateResponse,
    create_batch: CreateBatchRequest => CreateBatchResponse,
    claim: ClaimRequest => ClaimResponse,
    extend: ExtendRequest => ExtendResponse,
    complete: CompleteRequest => SettleResponse,
    fail: FailRequest => SettleResponse,
    release: ReleaseRequest => SettleResponse,
    settle_batch: SettleBatchRequest => SettleBatchResponse,
    run: RunRequest => SettleResponse,
    cancel: CancelRequest => SettleResponse,
    delete: DeleteRequest => SettleResponse,
    act: ActRequest => ActResponse,
    get: GetRequest => Task,
    list: ListRequest => ListResponse,
    queue_stats: QueueStatsRequest => QueueStatsResponse,
    list_queues: ListQueuesRequest => ListQueuesResponse,
    list_members: ListMembersRequest => ListMembersResponse,
}

service! { Queues
    get: GetQueueRequest => Queue,
    set: SetQueueRequest => Queue,
    pause: PauseQueueRequest => Queue,
    resume: ResumeQueueRequest => Queue,
    delete: DeleteQueueRequest => Queue,
}

#[tokio::test]
async fn a_method_that_an_implementation_lacks_is_unimplemented() {
    let counted = Fake.count(Request::new(Default::default())).await;
    assert_eq!(counted.unwrap_err().code(), Code::Unimplemented);
}
