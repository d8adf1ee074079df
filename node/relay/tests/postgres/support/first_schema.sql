CREATE TABLE taskstore_outbox (
  id         uuid PRIMARY KEY DEFAULT gen_random_uuid(),
  seq        bigint GENERATED ALWAYS AS IDENTITY,
  queue      text NOT NULL,
  task       json NOT NULL,
  created_at timestamptz NOT NULL DEFAULT now(),
  sent_at    timestamptz,
  revision   numeric(20),
  error      text
);
CREATE INDEX ON taskstore_outbox (seq) WHERE sent_at IS NULL AND error IS NULL;
CREATE INDEX ON taskstore_outbox (sent_at) WHERE sent_at IS NOT NULL;
CREATE INDEX ON taskstore_outbox (created_at) WHERE error IS NOT NULL;
