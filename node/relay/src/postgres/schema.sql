-- Creates or upgrades the outbox table. It is safe to run again.
CREATE TABLE IF NOT EXISTS {table} (
  id         uuid PRIMARY KEY DEFAULT gen_random_uuid(),
  seq        bigint GENERATED ALWAYS AS IDENTITY,
  queue      text NOT NULL,
  task       json NOT NULL,
  created_at timestamptz NOT NULL DEFAULT now(),
  sent_at    timestamptz,
  revision   numeric(20),
  error      text
);
-- CREATE INDEX IF NOT EXISTS would lock the table first, and so block inserts behind any open transaction.
DO $$
DECLARE
  existing name[] := ARRAY(
    SELECT relname FROM pg_index JOIN pg_class ON oid = indexrelid WHERE indrelid = '{table}'::regclass);
BEGIN
  IF '{seq_idx}' <> ALL (existing) THEN
    CREATE INDEX IF NOT EXISTS "{seq_idx}" ON {table} (seq) WHERE sent_at IS NULL AND error IS NULL;
  END IF;
  IF '{queues_idx}' <> ALL (existing) THEN
    CREATE INDEX IF NOT EXISTS "{queues_idx}" ON {table} (queue, seq) WHERE num_nonnulls(sent_at, error) = 0;
  END IF;
  IF '{sent_at_idx}' <> ALL (existing) THEN
    CREATE INDEX IF NOT EXISTS "{sent_at_idx}" ON {table} (sent_at) WHERE sent_at IS NOT NULL;
  END IF;
  IF '{created_at_idx}' <> ALL (existing) THEN
    CREATE INDEX IF NOT EXISTS "{created_at_idx}" ON {table} (created_at) WHERE error IS NOT NULL;
  END IF;
END $$;

-- Rejects a malformed row. Unlike a constraint, it names the field and leaves old rows alone.
CREATE OR REPLACE FUNCTION {function}() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog AS $$
DECLARE
  field text;
  item json;
  content text;
  amount numeric;
  bytes_max integer;
  problem text;
BEGIN
  IF NEW.queue !~ '^[A-Za-z0-9_][A-Za-z0-9_.-]*$' OR length(NEW.queue) > 63 THEN
    RAISE check_violation USING MESSAGE =
      'queue must be 1 to 63 characters of A-Z, a-z, 0-9, "_", "." and "-", not starting with "." or "-"';
  ELSIF json_typeof(NEW.task::json) <> 'object' OR octet_length(NEW.task::text) > 2097152 THEN
    RAISE check_violation USING MESSAGE = 'task must be a JSON object of at most 2097152 bytes';
  END IF;
  -- PostgreSQL cannot decode some valid escapes, such as NUL, so the checks see a question mark instead.
  FOR field, item IN
    SELECT * FROM json_each(regexp_replace(NEW.task::text, '(\\u)(?!00[2-7])[0-9a-fA-F]{4}', '\1003f', 'g')::json)
  LOOP
    content := item #>> '{}';
    CASE
    WHEN field = 'json' THEN
      IF octet_length(item::text) > 1048576 THEN
        problem := 'must be at most 1048576 bytes';
      END IF;
    WHEN field = 'payload' THEN
      IF json_typeof(item) NOT IN ('string', 'null') OR content !~ '^[A-Za-z0-9+/_-]*=*$'
          OR length(rtrim(content, '=')) * 3 / 4 > 1048576 THEN
        problem := 'must be Base64 of at most 1048576 bytes, without line breaks. Use "json" for a JSON payload';
      END IF;
    WHEN field IN ({unsupported_fields}) THEN
      IF content NOT IN ('', 'false') THEN
        problem := 'is not supported in an outbox';
      END IF;
    WHEN field IN ({text_fields}) THEN
      bytes_max := CASE WHEN starts_with(field, 'trace') THEN 4096 ELSE 128 END;
      IF json_typeof(item) NOT IN ('string', 'null') OR octet_length(content) > bytes_max THEN
        problem := concat('must be a string of at most ', bytes_max, ' bytes');
      END IF;
    WHEN field IN ({number_fields}) THEN
      amount := CASE WHEN content !~ '^[-+]?[0-9]+([.][0-9]*)?([eE][-+]?[0-9]+)?$' THEN '-1' ELSE content END;
      IF field ~ '^(not|expires)' AND amount <> 0
          AND (amount <> trunc(amount) OR amount NOT BETWEEN 1e11 AND 1e13) THEN
        problem := 'must be a Unix time in whole milliseconds';
      ELSIF amount < 0 OR amount <> trunc(amount) THEN
        problem := 'must be a non-negative integer';
      END IF;
    WHEN field IN ({flag_fields}) THEN
      IF content NOT IN ('true', 'false') THEN
        problem := 'must be true or false';
      END IF;
    WHEN field = 'labels' THEN
      CONTINUE WHEN content IS NULL;
      IF (CASE WHEN json_typeof(item) <> 'array' THEN true ELSE json_array_length(item) > 8 OR EXISTS (
            SELECT FROM json_array_elements(item) label
            WHERE json_typeof(label) <> 'string' OR label #>> '{}' !~ '^[^,]+$' OR octet_length(label #>> '{}') > 128)
          END) THEN
        problem := 'must be an array of at most 8 strings of 1 to 128 bytes, without commas';
      END IF;
    ELSE
      problem := 'is an unknown field. The payload goes in "json", and a delay in "not_before_ms"';
    END CASE;
    IF problem IS NOT NULL THEN
      RAISE check_violation USING MESSAGE = concat('task.', left(field, 64), ' ', problem);
    END IF;
  END LOOP;
  RETURN NEW;
END $$;

DO $$ BEGIN
  IF NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = '{table}'::regclass AND tgname = 'check_task') THEN
    CREATE TRIGGER check_task BEFORE INSERT OR UPDATE OF queue, task ON {table}
      FOR EACH ROW EXECUTE FUNCTION {function}();
  END IF;
EXCEPTION WHEN duplicate_object THEN NULL;
END $$;
