//! Starts a member's log with the findings on disk that the test specifies.

use taskstore_storage::identity::{Identity, StoreDir};
use taskstore_storage::log::disk::Disk;
use taskstore_storage::start::{
    FoundOnDisk, StartError, StartOptions, Started, begin, decide, facts_of, read_log,
};

pub async fn start<D: Disk>(
    home: &StoreDir,
    expected: &Identity,
    found: FoundOnDisk,
    options: StartOptions<D>,
) -> Result<Started<D>, StartError> {
    let read = read_log(home, options.disk.clone()).await?;
    let decision = decide(&home.stamp(), expected, facts_of(&read), found);
    begin(home, read, decision, options).await
}
