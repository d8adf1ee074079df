//! A cron schedule. The input is a time, a line with the time zone, and the expression. The next tick must be later, and
//! the same from any time before it.

use taskstore_proto::v1::Schedule;

use service::schedules::next_tick::next_tick;

/// The input counts seconds from 2026-03-29T00:00Z, an hour before Europe changes its clocks.
const START_MS: u64 = 1_774_742_400_000;

pub fn seeds() -> Vec<Vec<u8>> {
    let schedules = [
        "\n* * * * *",
        "Europe/Berlin\n30 2 * * *",
        "America/New_York\n*/20 1-3 1,15W,L JAN-NOV *",
        "America/New_York\n0 2/12 * 3 SUN#2",
        "Australia/Lord_Howe\n0 */2 * 4,10 SUN#1",
        "Africa/Casablanca\n5-50/7 0 29 2 MON-FRI",
    ];
    schedules
        .map(|text| [&[0; 4], text.as_bytes()].concat())
        .into()
}

pub fn run(input: &[u8]) -> Option<()> {
    let (seconds, text) = input.split_first_chunk()?;
    let (zone, cron) = str::from_utf8(text).ok()?.split_once('\n')?;
    let schedule = Schedule {
        cron: cron.into(),
        time_zone: zone.into(),
        ..Schedule::default()
    };
    let after_ms = START_MS + 1_000 * u64::from(u32::from_le_bytes(*seconds));
    let tick_ms = next_tick(&schedule, 0, after_ms).ok()?;
    assert!(tick_ms > after_ms);
    for from_ms in [after_ms.midpoint(tick_ms), tick_ms - 1] {
        let found = next_tick(&schedule, 0, from_ms);
        assert_eq!(
            found,
            Ok(tick_ms),
            "{cron:?} in {zone:?}, from {from_ms} and from {after_ms}"
        );
    }
    Some(())
}
